use super::*;
use std::os::unix::fs::symlink;
use tempfile::tempdir;

fn mode_of(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[test]
fn an_unfinished_or_failed_write_changes_nothing() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("file");
    replace(&path, Mode::Umask, "old").unwrap();
    let mut pending = PendingFile::new_in(directory.path(), Mode::Umask).unwrap();
    pending.write_all(b"new").unwrap();
    drop(pending);
    assert_eq!(fs::read(&path).unwrap(), b"old");

    let occupied = directory.path().join("directory");
    fs::create_dir(&occupied).unwrap();
    replace(&occupied, Mode::Umask, "new").unwrap_err();
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
}

#[test]
fn a_file_has_its_mode_before_it_has_contents() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("file");
    fs::write(&path, "").unwrap();
    for (mode, bits) in [
        (Mode::PRIVATE, 0o600),
        (Mode::Exact(0o777), 0o777),
        (Mode::Exact(0o400), 0o400),
        (Mode::Umask, mode_of(&path)),
    ] {
        let mut pending = PendingFile::new_in(directory.path(), mode).unwrap();
        assert_eq!(mode_of(pending.path()), bits);
        pending.write_all(b"text").unwrap();
        pending.replace(&path).unwrap();
        assert_eq!(mode_of(&path), bits);
    }
}

#[test]
fn a_symbolic_link_is_never_followed() {
    let directory = tempdir().unwrap();
    let [link, target] = ["link", "target"].map(|name| directory.path().join(name));
    symlink(&target, &link).unwrap();
    let error = create_new(&link, Mode::PRIVATE, "new").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::AlreadyExists);
    replace(&link, Mode::PRIVATE, "new").unwrap();
    assert!(!link.is_symlink() && !target.exists());
}

#[test]
fn a_file_whose_name_is_taken_can_take_another() {
    let directory = tempdir().unwrap();
    let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
    create_new(&first, Mode::Umask, "one").unwrap();
    let mut pending = PendingFile::new_in(directory.path(), Mode::Umask).unwrap();
    pending.write_all(b"two").unwrap();
    let Creation::NameTaken(pending) = pending.create_new(&first).unwrap() else {
        panic!("the first file was overwritten");
    };
    assert!(matches!(pending.create_new(&second), Ok(Creation::Created)));
    assert_eq!(fs::read(first).unwrap(), b"one");
    assert_eq!(fs::read(second).unwrap(), b"two");
}

#[test]
fn concurrent_writers_never_mix_their_contents() {
    let directory = tempdir().unwrap();
    let path = &directory.path().join("file");
    std::thread::scope(|scope| {
        for writer in 0..8 {
            scope.spawn(move || {
                replace(path, Mode::Umask, [writer; 10_000]).unwrap();
                let bytes = fs::read(path).unwrap();
                assert_eq!(bytes, [bytes[0]; 10_000]);
            });
        }
    });
}

#[test]
fn only_missing_directories_get_the_mode() {
    let directory = tempdir().unwrap();
    fs::set_permissions(&directory, Permissions::from_mode(0o755)).unwrap();
    let path = directory.path().join("a/b");
    create_directories(&path, 0o700).unwrap();
    create_directories(&path, 0o777).unwrap();
    let modes: Vec<u32> = path.ancestors().take(3).map(mode_of).collect();
    assert_eq!(modes, [0o700, 0o700, 0o755]);
}

#[test]
fn a_bare_name_is_in_the_current_directory() {
    assert_eq!(directory_of(Path::new("file")), Path::new("."));
}
