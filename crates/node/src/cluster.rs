//! What the edge of a node asks of the cluster that the node is a member of. Owns: the questions. Must not: know how members agree.

use std::pin::Pin;
use std::time::Duration;

/// An answer that may take a while.
type Answer<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Where that is answered which needs the writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriterLocation {
    /// At this node.
    Here,
    /// At another one.
    At(MemberAddress),
    /// Nowhere for now.
    Nowhere,
}

/// Where another member is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// Its name in the cluster.
    pub name: String,
    /// `host:port` of its API.
    pub api: String,
    /// `host:port` at which it listens for members alone. None where members come to the API, as to those of earlier programs.
    pub members: Option<String>,
}

impl MemberAddress {
    /// `host:port` for what members say to each other.
    #[must_use]
    pub fn for_members(&self) -> &str {
        self.members.as_deref().unwrap_or(&self.api)
    }
}

/// A node's cluster, as the node's edge sees it.
pub trait Members: Send + Sync + 'static {
    /// This node's name.
    fn name(&self) -> &str;
    /// Who answers what needs the writer, as far as is known at this moment.
    fn writer(&self) -> WriterLocation;
    /// Whether this node is the writer, by a question to a majority that begins after this call, or a block that does.
    fn confirm(&self) -> Answer<'_, bool>;
    /// How old what this node answers may be at most; none when nobody knows.
    fn age(&self) -> Option<Duration>;
    /// Gives leadership up, to the member named if there is one, once all that was taken in is answered. The error says
    /// what is wrong with that member.
    fn handover(&self, to: Option<String>) -> Answer<'_, Result<(), String>>;
    /// How long this node's lease in the election is to be believed in if it is not renewed any more.
    fn lease_left(&self) -> Option<Duration>;
    /// The reports of changes of the writer, each a JSON object, the newest first.
    fn reports(&self) -> Vec<String>;
    /// Changes whenever they do; 0 when there are none.
    fn reports_version(&self) -> u64;
    /// The server of PostgreSQL at which this node writes, if it does.
    fn primary(&self) -> Option<String>;
    /// The reads of bounded or any age that each of the other nodes answers in a second, as they said just now.
    fn reads_elsewhere(&self) -> Vec<u32> {
        Vec::new()
    }
}
