//! Renders a report as one HTML page that loads nothing and runs no script.

use crate::Report;
use maud::html;

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Shanraq controls report</title>
<style>
body { font: 15px/1.45 system-ui, sans-serif; max-width: 75rem; margin: 2rem auto; padding: 0 1rem; color: #1f2328; background: #fff }
table { border-collapse: collapse; width: 100% }
th, td { border-bottom: 1px solid #d1d9e0; padding: .5rem; text-align: left; vertical-align: top }
tr { break-inside: avoid }
code { display: block; font-weight: normal; color: #59636e }
.pass { color: #116329 }
.fail { color: #a40e26; background: #ffebe9; font-weight: bold }
.off { color: #59636e }
.unknown { color: #7d4e00; background: #fff8c5 }
</style>
</head>
<body>
<h1>Shanraq controls report</h1>
"#;

impl Report {
    /// The report as a self-contained page. All text is escaped, because a report may come from the network.
    #[must_use]
    pub fn to_html(&self) -> String {
        let content = html! {
            p { (self.summary()) }
            p { (self.disclaimer) }
            h2 { "Controls" }
            table {
                thead { tr { th { "Control" } th { "Status" } th { "Evidence" } th { "Requirements" } } }
                @for control in &self.controls {
                    tr {
                        th scope="row" { (control.title) code { (control.id) } }
                        td class=(control.status.name()) { (control.status.name()) }
                        td { (control.evidence) }
                        td { (control.requirements_text()) }
                    }
                }
            }
            h2 { "The bank's own duties" }
            ul { @for duty in &self.duties { li { b { (duty.framework) ":" } " " (duty.text) } } }
        };
        format!("{HEAD}{}\n</body>\n</html>\n", content.into_string())
    }
}
