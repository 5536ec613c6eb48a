//! Declares a struct of counters with their labels.

macro_rules! counts {
    ($type:ident, $($(#[$doc:meta])* $name:ident: $text:literal,)*) => {
        /// Counters for one or more schedules. They are printed after every run, because a fault that never
        /// occurs proves nothing.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct $type {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl $type {
            /// Each counter with its label.
            #[must_use]
            pub fn all(&self) -> Vec<(&'static str, u64)> {
                vec![$(($text, self.$name),)*]
            }
        }

        impl std::ops::AddAssign for $type {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let parts: Vec<_> = self
                    .all()
                    .iter()
                    .map(|(what, count)| format!("{count} {what}"))
                    .collect();
                f.write_str(&parts.join(", "))
            }
        }
    };
}
pub(crate) use counts;
