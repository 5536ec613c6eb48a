//! The menu: one sidebar entry for each kind of work, and tabs for its pages. A page is listed if the visitor may
//! open it and it can work in this deployment. The address of an unlisted page still works.

use crate::json::Json as _;
use crate::layout::{HOME, NavItem, navigation_items, section_of};
use crate::setup;
use crate::visitor::Visitor;
use maud::{Html, html};

struct Entry {
    /// The key of its message. An entry with one listed page takes that page's label instead.
    label: &'static str,
    /// Paths below [`HOME`]. The entry leads to the first that is listed.
    pages: &'static [&'static str],
}

#[rustfmt::skip]
const ENTRIES: [Entry; 12] = [
    Entry { label: "overview", pages: &[""] },
    Entry { label: "accounts", pages: &["accounts"] },
    Entry { label: "group-payments", pages: &["transfers", "schedule", "payment-files"] },
    Entry { label: "group-accounting", pages: &["reports", "journal", "trial-balance", "reconciliation", "periods"] },
    Entry { label: "approvals", pages: &["approvals"] },
    Entry { label: "group-compliance", pages: &["compliance-cases", "screening", "limits"] },
    Entry { label: "group-privacy", pages: &["data-requests", "privacy"] },
    Entry { label: "group-controls", pages: &["controls-report", "cases", "audit"] },
    Entry { label: "group-security", pages: &["users", "keys", "roles", "policies", "data-keys"] },
    Entry { label: "group-operations", pages: &["cluster", "incidents", "alerts", "logs", "traces", "autoscale", "backups", "settings"] },
    Entry { label: "group-developers", pages: &["reference", "webhooks"] },
    Entry { label: "setup", pages: &["setup"] },
];

/// The first segment of a link below [`HOME`].
fn page_of(href: &str) -> &str {
    let path = href.strip_prefix(HOME).unwrap_or(href);
    path.split_once('/').map_or(path, |(first, _)| first)
}

fn is_listed(v: &Visitor, item: &NavItem) -> bool {
    v.can(item.operation)
        && !v.me.has("unavailable", item.operation)
        && (item.href != setup::PATH || setup::is_permitted(v))
}

impl Entry {
    fn listed(&self, v: &Visitor) -> Vec<&'static NavItem> {
        let mut items = Vec::new();
        for page in self.pages {
            items.extend(navigation_items().filter(|item| page_of(item.href) == *page && is_listed(v, item)));
        }
        items
    }

    fn is_current(&self, v: &Visitor) -> bool {
        let section = section_of(&v.location);
        self.pages.contains(&page_of(section)) && (section != HOME || v.location == HOME)
    }
}

pub(crate) fn sidebar(v: &Visitor) -> Html {
    html! {
        nav id="navigation" popover aria-label=(t!(v, "menu")) {
            ul {
                @for entry in &ENTRIES {
                    @let items = entry.listed(v);
                    @if let Some(first) = items.first() {
                        li {
                            a href=(first.href) aria-current=[entry.is_current(v).then_some("true")] {
                                (t!(v, if items.len() == 1 { first.label } else { entry.label }))
                            }
                        }
                    }
                }
            }
        }
    }
}

/// The pages of the current entry, if it has several.
pub(crate) fn tabs(v: &Visitor) -> Html {
    let Some(entry) = ENTRIES.iter().find(|entry| entry.is_current(v)) else {
        return html! {};
    };
    let items = entry.listed(v);
    let section = section_of(&v.location);
    html! {
        @if items.len() > 1 {
            nav id="pages" aria-label=(t!(v, entry.label)) {
                @for item in items {
                    a href=(item.href) aria-current=[(item.href == section).then_some("page")] { (t!(v, item.label)) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::i18n::Language;
    use std::collections::BTreeSet;

    #[test]
    fn every_page_belongs_to_one_entry() {
        for item in navigation_items() {
            let entries = ENTRIES
                .iter()
                .filter(|entry| entry.pages.contains(&page_of(item.href)));
            assert_eq!(entries.count(), 1, "{}", item.href);
        }
    }

    #[test]
    fn no_two_pages_share_a_name() {
        for language in Language::ALL {
            let mut names = BTreeSet::new();
            for item in navigation_items() {
                assert!(
                    names.insert(language.translate(item.label, None)),
                    "{language:?}: {}",
                    item.label
                );
            }
        }
    }
}
