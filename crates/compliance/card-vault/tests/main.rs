mod requests;
mod setup;
mod support;
