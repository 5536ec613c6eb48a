//! Looks up local system users and makes them the owners of rendered files and directories.

use crate::TopologyError;
use std::path::Path;

/// A system user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct User {
    /// The user id.
    pub id: u32,
    /// The primary group id.
    pub group_id: u32,
}

/// Whether this process runs as root.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Looks up a user in `/etc/passwd`. That is sufficient because Debian packages create all the users needed
/// here.
///
/// # Errors
/// The user does not exist, or the file cannot be read.
pub fn lookup_user(name: &str) -> Result<User, TopologyError> {
    let file = Path::new("/etc/passwd");
    let text = std::fs::read_to_string(file).map_err(|e| TopologyError::io("read", file, e))?;
    for line in text.lines() {
        let mut fields = line.split(':');
        if fields.next() != Some(name) {
            continue;
        }
        let id = fields.nth(1).and_then(|n| n.parse().ok());
        let group_id = fields.next().and_then(|n| n.parse().ok());
        if let (Some(id), Some(group_id)) = (id, group_id) {
            return Ok(User { id, group_id });
        }
    }
    let problem = format!("there is no user {name}; install the package that creates this user");
    Err(TopologyError::field("this machine", problem))
}

/// Changes the owner of a file or directory.
///
/// # Errors
/// The `chown` call fails.
pub fn set_owner(path: &Path, user: &User) -> Result<(), TopologyError> {
    std::os::unix::fs::chown(path, Some(user.id), Some(user.group_id))
        .map_err(|e| TopologyError::io("change the owner of", path, e))
}
