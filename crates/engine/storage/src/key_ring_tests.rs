//! Tests of the key file and the key ring.

use crate::key_file::with_checksum;
use crate::*;
use std::os::unix::fs::PermissionsExt;

const FILE_HEADER: &str = "shanraq-keys 2";

#[test]
fn a_key_file_is_created_once_and_read_back() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    let created = KeyRing::read_or_create(&FileSystem, &path).unwrap();
    let reread = KeyRing::read_or_create(&FileSystem, &path).unwrap();
    let mut bytes = *b"text";
    let tag = created.current().encrypt([1; 12], b"where", &mut bytes);
    assert_ne!(&bytes, b"text");
    reread
        .current()
        .decrypt([1; 12], b"where", &mut bytes, &tag)
        .unwrap();
    assert_eq!(&bytes, b"text");
}

#[test]
fn a_key_file_is_parsed_after_editors_reformat_it() {
    let text = with_checksum(&format!("{FILE_HEADER}\n1 {}\n", hex(&[7; 32])));
    let reformatted = [
        text.trim_end().to_owned(),
        text.replace('\n', "\r\n"),
        text.replace('\n', " \n\n  "),
        format!("\u{feff}{text}"),
    ];
    for text in reformatted {
        let keys = KeyRing::parse(&text).unwrap();
        assert_eq!(keys.current().reveal(), &[7; 32], "{text:?}");
    }
}

#[test]
fn read_file_does_not_create_a_missing_key_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    let error = KeyRing::read_file(&FileSystem, &path).unwrap_err();
    assert!(matches!(error, KeyError::Missing { .. }), "{error}");
    assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
    assert!(!path.exists());
    KeyRing::read_or_create(&FileSystem, &path).unwrap();
    KeyRing::read_file(&FileSystem, &path).unwrap();
}

#[test]
fn a_key_file_accessible_to_others_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    KeyRing::read_or_create(&FileSystem, &path).unwrap();
    for mode in [0o640, 0o604, 0o620, 0o601] {
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        let error = KeyRing::read_or_create(&FileSystem, &path).unwrap_err();
        assert!(matches!(error, KeyError::Format { .. }), "mode {mode:o}: {error}");
    }
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o400)).unwrap();
    KeyRing::read_or_create(&FileSystem, &path).unwrap();
}

#[test]
fn a_malformed_key_file_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    let key = "00".repeat(32);
    for text in [
        String::new(),
        "1".to_owned(),
        format!("0 {key}"),
        format!("one {key}"),
        format!("1 {key}0"),
        format!("1 {key}\n1 {key}"),
        "1 zz".to_owned(),
    ] {
        FileSystem.replace(&path, text.as_bytes()).unwrap();
        let error = KeyRing::read_or_create(&FileSystem, &path).unwrap_err();
        assert!(matches!(error, KeyError::Format { .. }), "{text}: {error}");
        assert!(!error.to_string().contains(&key), "an error must not show a key");
    }
}

#[test]
fn any_changed_byte_of_a_key_file_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    KeyRing::read_or_create(&FileSystem, &path).unwrap();
    let intact = FileSystem.read(&path).unwrap();
    for offset in 0..intact.len() {
        for bit in 0..7 {
            let mut bytes = intact.clone();
            bytes[offset] ^= 1 << bit;
            FileSystem.replace(&path, &bytes).unwrap();
            let result = KeyRing::read_or_create(&FileSystem, &path);
            assert!(
                matches!(result, Err(KeyError::Format { .. })),
                "bit {bit} of byte {offset}"
            );
        }
    }
    // The last byte is a line ending, which may be missing.
    for length in 0..intact.len() - 1 {
        FileSystem.replace(&path, &intact[..length]).unwrap();
        assert!(
            KeyRing::read_or_create(&FileSystem, &path).is_err(),
            "truncated to {length} bytes"
        );
    }
    FileSystem.replace(&path, &intact).unwrap();
    KeyRing::read_or_create(&FileSystem, &path).unwrap();
}

#[test]
fn version_1_key_files_are_read_and_unknown_versions_are_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    let keys = format!("1 {}\n7 {}\n", "11".repeat(32), "22".repeat(32));
    let version_2 = with_checksum(&format!("{FILE_HEADER}\n{keys}"));
    for text in [&keys, &version_2] {
        FileSystem.replace(&path, text.as_bytes()).unwrap();
        let ring = KeyRing::read_or_create(&FileSystem, &path).unwrap();
        assert_eq!(ring.current().id(), KeyId(7));
        ring.get(KeyId(1)).unwrap();
    }
    let version_4 = version_2.replace("shanraq-keys 2", "shanraq-keys 4");
    FileSystem.replace(&path, version_4.as_bytes()).unwrap();
    let error = KeyRing::read_or_create(&FileSystem, &path)
        .unwrap_err()
        .to_string();
    assert!(error.contains("version"), "{error}");
}

/// A key file with these keys. Each consists of one repeated byte.
fn key_file(keys: &[(u32, u8, KeyState)]) -> KeyFile {
    let stored = |&(id, byte, state)| StoredKey::plain(&DataKey::new(KeyId(id), [byte; 32]), state);
    KeyFile {
        provider: ProviderSettings::file(),
        keys: keys.iter().map(stored).collect(),
        is_rotating: false,
    }
}

#[test]
fn version_2_is_written_whenever_it_can_express_the_file() {
    use KeyState::{Current, DecryptOnly, Previous, Staged};
    let rotating = KeyFile {
        is_rotating: true,
        ..key_file(&[(1, 1, Previous), (2, 2, Current)])
    };
    let mut wrapped = key_file(&[(1, 1, Current)]);
    wrapped.provider.name = "vault".to_owned();
    (wrapped.provider.values).insert("token_file".to_owned(), "/a path/with spaces".to_owned());
    for (file, version) in [
        (key_file(&[(1, 1, Current)]), 2),
        (key_file(&[(1, 1, Previous), (2, 2, Current), (3, 3, Staged)]), 2),
        (key_file(&[(1, 1, DecryptOnly), (2, 2, Current)]), 3),
        (key_file(&[(1, 1, Staged), (2, 2, Current)]), 3),
        (rotating, 3),
        (wrapped, 3),
    ] {
        let text = file.to_text();
        assert!(text.starts_with(&format!("shanraq-keys {version}\n")), "{file:?}");
        assert_eq!(KeyFile::parse(&text), Ok(file.clone()));
        let edited = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(KeyFile::parse(&edited), Ok(file));
    }
}

#[test]
fn a_key_that_does_not_match_its_fingerprint_is_rejected() {
    let mut file = key_file(&[(1, 1, KeyState::DecryptOnly), (2, 2, KeyState::Current)]);
    file.keys[0].material = hex(&[9; 32]);
    assert!(matches!(KeyRing::unlock(&file), Err(KeyError::Fingerprint(1))));
}

#[test]
fn a_reload_reaches_every_clone_and_every_derived_value() {
    use KeyState::{Current, DecryptOnly, Staged};
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    let keys = KeyRing::unlock(&key_file(&[(1, 1, Current)])).unwrap();
    let (clone, proofs) = (keys.clone(), Derived::new(&keys, member_proofs));
    let reload = |file: KeyFile| {
        FileSystem.replace(&path, file.to_text().as_bytes()).unwrap();
        keys.reload(&FileSystem, &path).unwrap()
    };
    let old_proof = proofs.get()[0].clone();
    assert!(!reload(key_file(&[(1, 1, Current)])));
    assert!(reload(key_file(&[(1, 1, Current), (2, 2, Staged)])));
    let new_proof = proofs.get()[1].clone();
    assert_eq!(proofs.get()[0], old_proof);
    assert!(reload(key_file(&[(1, 1, DecryptOnly), (2, 2, Current)])));
    assert_eq!(proofs.get()[..], [new_proof]);
    assert_eq!(clone.current().id(), KeyId(2));
    assert_eq!(clone.get(KeyId(1)).unwrap().reveal(), &[1; 32]);
    assert_eq!(monitor_keys(&clone).len(), 1);
    assert_eq!(recovery_proofs(&clone, "").len(), 1);
    assert_eq!(first_administrator_proofs(&clone, "").len(), 1);
}

#[test]
fn a_reload_refuses_a_file_that_is_damaged_or_drops_alters_or_reactivates_a_key() {
    use KeyState::{Current, DecryptOnly, Previous};
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys");
    let intact = key_file(&[(1, 1, DecryptOnly), (2, 2, Current)]);
    let keys = KeyRing::unlock(&intact).unwrap();
    let before = keys.status();
    for (text, code) in [
        (intact.to_text().replace("key 2", "key 3"), "KEY-0002"),
        (key_file(&[(2, 2, Current)]).to_text(), "KEY-0008"),
        (
            key_file(&[(1, 1, DecryptOnly), (2, 9, Current)]).to_text(),
            "KEY-0008",
        ),
        (
            key_file(&[(1, 1, Previous), (2, 2, Current)]).to_text(),
            "KEY-0008",
        ),
    ] {
        FileSystem.replace(&path, text.as_bytes()).unwrap();
        keys.reload(&FileSystem, &path).unwrap_err();
        let status = keys.status();
        assert!(status.reload_error.unwrap().starts_with(code), "{text}");
        assert_eq!(status.keys, before.keys);
    }
    FileSystem.replace(&path, intact.to_text().as_bytes()).unwrap();
    assert!(!keys.reload(&FileSystem, &path).unwrap());
    assert_eq!(keys.status(), before);
}
