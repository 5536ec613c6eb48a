//! Gives the projection's container the passwords and the CA of a separate server, from a Secret that the operator provides.

use crate::{ProcessKind, ProjectionServer};
use serde_json::{Value, json};
use std::path::Path;

const VOLUME: &str = "projection-server";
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

/// Mounts those files, if the pod runs the projection.
pub fn mount(pod: &mut Value, secret: &str, server: &ProjectionServer) {
    let mut containers = pod["containers"].as_array_mut().into_iter().flatten();
    let Some(container) = containers.find(|it| it["name"] == ProcessKind::Projection.as_str()) else {
        return;
    };
    let mounts = container["volumeMounts"]
        .as_array_mut()
        .expect("a container has mounts");
    mounts.push(json!({ "name": VOLUME, "mountPath": MOUNT_PATH, "readOnly": true }));
    let server = mounted(server);
    let files = [
        Some(server.password_file),
        server.owner.map(|it| it.password_file),
        server.authorities,
    ];
    let items: Vec<Value> = files
        .iter()
        .filter_map(|path| path.as_deref()?.file_name()?.to_str())
        .map(|key| json!({ "key": key, "path": key }))
        .collect();
    let volume =
        json!({ "name": VOLUME, "secret": { "secretName": secret, "defaultMode": 0o440, "items": items } });
    pod["volumes"]
        .as_array_mut()
        .expect("a pod has volumes")
        .push(volume);
}
