//! Formats log events with Elastic Common Schema field names.

use crate::log::count_line;
use crate::request_context::RequestLogContext;
use jiff::Timestamp;
use logs::{Fields, Level, Record, ecs_field_name};
use serde_json::Value;
use std::fmt;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::FmtContext;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer};
use tracing_subscriber::registry::LookupSpan;

/// Writes one JSON object per line.
pub struct EcsFormatter {
    service: &'static str,
    host: String,
}

impl EcsFormatter {
    pub fn new(service: &'static str) -> Self {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        Self { service, host }
    }

    fn to_record(&self, event: &Event<'_>, request: Option<RequestLogContext>) -> Record {
        let metadata = event.metadata();
        let mut visitor = EventFields::default();
        event.record(&mut visitor);
        let mut fields = visitor.fields;
        fields.insert("log.logger".to_owned(), metadata.target().into());
        if let Some(request) = request {
            fields.insert("trace.id".to_owned(), request.trace.to_string().into());
            fields.insert(ecs_field_name("operation").into_owned(), request.operation.into());
        }
        let level = Level::from_name(metadata.level().as_str());
        Record {
            timestamp: Timestamp::now(),
            level: level.expect("every `tracing` level has an equivalent"),
            service: self.service.to_owned(),
            host: self.host.clone(),
            message: visitor.message,
            extra: fields,
        }
    }
}

impl<S, N> FormatEvent<S, N> for EcsFormatter
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        count_line(*event.metadata().level());
        let record = self.to_record(event, RequestLogContext::current());
        writeln!(writer, "{}", record.to_json())
    }
}

/// The message and fields of an event.
#[derive(Default)]
struct EventFields {
    message: String,
    fields: Fields,
}

impl EventFields {
    fn add(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            (name, value) => {
                self.fields.insert(ecs_field_name(name).into_owned(), value);
            }
        }
    }
}

impl Visit for EventFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format!("{value:?}").into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    #[derive(Clone, Default)]
    struct CapturedOutput(Arc<Mutex<Vec<u8>>>);

    impl Write for CapturedOutput {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_written_event_can_be_parsed_back() {
        let captured = CapturedOutput::default();
        let writer = captured.clone();
        let subscriber = tracing_subscriber::fmt()
            .event_format(EcsFormatter::new("node"))
            .with_writer(move || writer.clone())
            .finish();
        tracing::subscriber::with_default(subscriber, || {
            let error = "page \"0\"";
            tracing::error!(code = "NOD-0017", %error, height = 7_u64, "it is {}", "damaged");
        });
        let text = String::from_utf8(captured.0.lock().unwrap().clone()).unwrap();
        let record = Record::from_json(text.strip_suffix('\n').unwrap()).unwrap();
        assert_eq!(
            (record.level, &*record.service, &*record.message),
            (Level::Error, "node", "it is damaged")
        );
        assert_eq!(record.extra["error.code"], "NOD-0017");
        assert_eq!(record.extra["error.message"], "page \"0\"");
        assert_eq!(record.extra["shanraq.height"], 7);
        assert!(!record.host.is_empty());
    }
}
