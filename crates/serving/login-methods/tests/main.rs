//! The integration tests of `identity`, in one binary so that they are linked once.

mod issuer;
mod passkey;
