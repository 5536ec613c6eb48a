//! Pure builders for key ranges, and for the comparisons and operations of a transaction.

use crate::proto::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::proto::request_op::Request;
use crate::proto::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp};

/// A lease's id in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseId(pub i64);

#[must_use]
pub fn key_range(key: &str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        range_end: Vec::new(),
    }
}

/// The range of all keys that start with `prefix`, which must end with `/`. The range ends at `0`, the next
/// character.
#[must_use]
pub fn prefix_range(prefix: &str) -> RangeRequest {
    let mut end = prefix.as_bytes().to_vec();
    end.pop();
    end.push(b'0');
    RangeRequest {
        key: prefix.into(),
        range_end: end,
    }
}

/// Puts a key, attached to `lease` if one is given.
#[must_use]
pub fn put(key: &str, value: Vec<u8>, lease: Option<LeaseId>) -> RequestOp {
    let put = PutRequest {
        key: key.into(),
        value,
        lease: lease.map_or(0, |it| it.0),
    };
    RequestOp {
        request: Some(Request::RequestPut(put)),
    }
}

/// Deletes a key if it exists.
#[must_use]
pub fn delete(key: &str) -> RequestOp {
    let delete = DeleteRangeRequest { key: key.into() };
    RequestOp {
        request: Some(Request::RequestDeleteRange(delete)),
    }
}

/// True if the key was created at `revision`; 0 means that the key is absent.
#[must_use]
pub fn compare_created(key: &str, revision: i64) -> Compare {
    compare(key, CompareTarget::Create, TargetUnion::CreateRevision(revision))
}

/// True if the key is absent.
#[must_use]
pub fn compare_absent(key: &str) -> Compare {
    compare_created(key, 0)
}

/// True if the key was last modified at `revision`; 0 means that the key is absent.
#[must_use]
pub fn compare_modified(key: &str, revision: i64) -> Compare {
    compare(key, CompareTarget::Mod, TargetUnion::ModRevision(revision))
}

/// True if the key has this value.
#[must_use]
pub fn compare_value(key: &str, value: &[u8]) -> Compare {
    compare(key, CompareTarget::Value, TargetUnion::Value(value.to_vec()))
}

fn compare(key: &str, target: CompareTarget, value: TargetUnion) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: key.into(),
        target_union: Some(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_range_contains_exactly_the_keys_below_the_prefix() {
        let range = prefix_range("/a/election/");
        let contains =
            |key: &str| range.key.as_slice() <= key.as_bytes() && key.as_bytes() < range.range_end.as_slice();
        assert!(contains("/a/election/writer"));
        assert!(contains("/a/election/\u{7f}"));
        assert!(!contains("/a/election"));
        assert!(!contains("/a/election0"));
        assert!(!contains("/a/elections/x"));
    }
}
