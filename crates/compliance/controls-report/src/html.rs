//! Renders a report as one HTML page that loads nothing and runs no script.

use crate::Report;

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
        let mut page = HEAD.to_owned();
        page += &format!(
            "<p>{}</p>\n<p>{}</p>\n",
            escape(&self.summary()),
            escape(&self.disclaimer)
        );
        page += "<h2>Controls</h2>\n<table>\n";
        page +=
            "<thead><tr><th>Control</th><th>Status</th><th>Evidence</th><th>Requirements</th></tr></thead>\n";
        for control in &self.controls {
            page += &format!(
                "<tr><th scope=\"row\">{}<code>{}</code></th><td class=\"{status}\">{status}</td><td>{}</td><td>{}</td></tr>\n",
                escape(&control.title),
                escape(&control.id),
                escape(&control.evidence),
                escape(&control.requirements_text()),
                status = control.status.name(),
            );
        }
        page += "</table>\n<h2>The bank's own duties</h2>\n<ul>\n";
        for duty in &self.duties {
            page += &format!(
                "<li><b>{}:</b> {}</li>\n",
                escape(&duty.framework),
                escape(&duty.text)
            );
        }
        page + "</ul>\n</body>\n</html>\n"
    }
}

/// Escapes the content of an element.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}
