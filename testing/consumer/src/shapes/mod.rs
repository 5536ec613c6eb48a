//! Builds every public struct of release 1a6ae8b from all its fields, and matches every public enum without a wildcard,
//! as a user's program may. An added, removed or renamed field or variant stops this module from compiling.
//!
//! Never change an entry to make it compile: add a new type or a method to the library instead. Types that have a
//! private field or are `#[non_exhaustive]` may grow, and are not listed.
#![allow(dead_code, reason = "compiling is the test")]

macro_rules! structs {
    ($($name:ty { $($field:tt),* })*) => {$(
        const _: () = {
            type Released = $name;
            #[allow(clippy::init_numbered_fields, reason = "one syntax covers every kind of struct")]
            fn build(_value: Released) -> Released {
                Released { $($field: _value.$field),* }
            }
        };
    )*};
}

macro_rules! enums {
    ($($name:ty { $($variant:ident $(($($position:tt)*))? $({ $($field:tt)* })?),* })*) => {$(
        const _: () = {
            type Released = $name;
            fn match_all(value: Released) {
                match value {
                    $(Released::$variant $(($($position)*))? $({ $($field)* })? => {})*
                }
            }
        };
    )*};
}

mod client;
mod connect;
mod ledger;
mod wire;
