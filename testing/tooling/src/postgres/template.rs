//! Creates data directories from a cached result of `initdb`, which is much cheaper to copy than to repeat.
//!
//! All copies have the same system identifier. Each gets its own password, so no group's servers accept another's.

use super::process::{binary_path, chown_to_postgres, run_as_postgres, write_private};
use super::{Options, SUPERUSER};
use crate::installed::install_once;
use crate::process::capture;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Creates `directory`, whose parent must belong to the user that runs PostgreSQL.
pub(super) fn create_data_directory(directory: &Path, options: &Options, password: &str) {
    let template = cached_template(options, password);
    run_as_postgres(Command::new("cp").arg("-a").arg(template).arg(directory));
    let script = directory.with_extension("sql");
    write_private(
        &script,
        &format!("alter role {SUPERUSER} password '{password}'\n"),
    );
    run_as_postgres(
        Command::new("sh")
            .args([
                "-c",
                r#"exec "$0" --single -F -c exit_on_error=on -D "$1" postgres <"$2""#,
            ])
            .arg(binary_path("postgres"))
            .arg(directory)
            .arg(script),
    );
}

fn cached_template(options: &Options, initial_password: &str) -> PathBuf {
    let mut initdb = Command::new(binary_path("initdb"));
    initdb
        .args([
            "--no-sync",
            "--no-locale",
            "--encoding=UTF8",
            "--username",
            SUPERUSER,
        ])
        .args(match options.is_lean {
            true => &["--auth=trust"][..],
            false => &["--data-checksums", "--auth=scram-sha-256"],
        })
        .arg(format!("--wal-segsize={}", options.wal_segment_mib));
    let version = capture(Command::new(binary_path("initdb")).arg("--version")).expect("initdb runs");
    let recipe = format!("{version} {initdb:?}");
    // Each recipe has its own directory, because tests with different versions run at the same time.
    let mut hasher = DefaultHasher::new();
    recipe.hash(&mut hasher);
    let name = format!("initdb-{:016x}", hasher.finish());
    let folder = install_once(&name, &recipe, |folder| {
        std::fs::create_dir(folder)?;
        chown_to_postgres(folder);
        let password_file = folder.join("password");
        write_private(&password_file, initial_password);
        initdb.arg("--pgdata").arg(folder.join("data"));
        run_as_postgres(initdb.arg("--pwfile").arg(&password_file));
        std::fs::remove_file(password_file)?;
        Ok(())
    });
    folder.expect("the tool cache can be written").join("data")
}
