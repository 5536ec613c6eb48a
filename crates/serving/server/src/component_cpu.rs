//! Exports the CPU time of the single-threaded components that every transfer passes through. On a machine
//! with many cores, one of these saturates long before the machine does.

use metrics::{Collector, Exposition};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// The components' thread names.
const COMPONENTS: [&str; 3] = ["sequencer", "journal", "history"];

#[derive(Debug)]
pub struct ComponentCpu;

impl ComponentCpu {
    pub fn collector() -> Arc<dyn Collector> {
        Arc::new(Self)
    }

    /// Returns each component's CPU time in nanoseconds, from the kernel's counters.
    fn read_cpu_times() -> std::io::Result<BTreeMap<&'static str, u64>> {
        let mut cpu_ns = BTreeMap::new();
        for thread in std::fs::read_dir("/proc/self/task")? {
            // A thread that has just exited is skipped.
            if let Some((component, nanoseconds)) = Self::read_thread(&thread?.path()) {
                *cpu_ns.entry(component).or_default() += nanoseconds;
            }
        }
        Ok(cpu_ns)
    }

    fn read_thread(thread: &Path) -> Option<(&'static str, u64)> {
        let name = std::fs::read_to_string(thread.join("comm")).ok()?;
        let component = COMPONENTS
            .into_iter()
            .find(|component| *component == name.trim_end())?;
        let schedstat = std::fs::read_to_string(thread.join("schedstat")).ok()?;
        Some((component, schedstat.split(' ').next()?.parse().ok()?))
    }
}

impl Collector for ComponentCpu {
    fn write(&self, exposition: &mut Exposition) {
        let mut cpu_counter = exposition.counter(
            "shanraq_part_seconds_total",
            "CPU time of the single-threaded components that every transfer passes through.",
        );
        for (component, nanoseconds) in Self::read_cpu_times().unwrap_or_default() {
            cpu_counter.labelled(&[("part", component)], nanoseconds as f64 / 1e9);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The kernel updates a thread's CPU time when it yields, so this yields until the time is nonzero.
    fn cpu_time_of_thread_named(name: &str) -> Option<(&'static str, u64)> {
        let read = || loop {
            match ComponentCpu::read_thread(Path::new("/proc/thread-self")) {
                Some((_, 0)) => std::thread::yield_now(),
                time => return time,
            }
        };
        let thread = std::thread::Builder::new().name(name.to_owned());
        thread.spawn(read).unwrap().join().unwrap()
    }

    #[test]
    fn a_component_is_identified_by_its_thread_name() {
        let (component, nanoseconds) = cpu_time_of_thread_named("sequencer").unwrap();
        assert_eq!(component, "sequencer");
        assert!(nanoseconds > 0);
        assert_eq!(cpu_time_of_thread_named("another"), None);
    }
}
