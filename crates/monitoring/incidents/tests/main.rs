mod lifecycle;
mod merging;
mod publishing;
mod support;
