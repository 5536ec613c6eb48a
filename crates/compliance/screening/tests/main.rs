//! Tests of the list readers, the matcher and the offline functions. Every name in them is invented.

mod containment;
mod details;
mod fuzz;
mod limits;
mod lists;
mod matching;
mod mentions;
mod offline;
mod readers;
mod samples;
mod searcher;
