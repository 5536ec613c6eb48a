//! Gives the projection's container the passwords and the CA of a separate server, from a Secret that the operator provides.

use crate::ProjectionServer;
use std::path::Path;

const MOUNT_PATH: &str = "/projection-server";

/// The server's settings, with the paths at which a pod finds the files.
pub fn mounted(server: &ProjectionServer) -> ProjectionServer {
    let (mut server, folder) = (server.clone(), Path::new(MOUNT_PATH));
    server.password_file = folder.join("password");
    server.authorities = server.authorities.map(|_| folder.join("authorities.pem"));
    if let Some(owner) = &mut server.owner {
        owner.password_file = folder.join("owner-password");
    }
    server
}
