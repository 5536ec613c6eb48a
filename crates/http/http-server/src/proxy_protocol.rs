//! Reads the client's address from the PROXY protocol version 2 header that a TCP load balancer prepends
//! (<https://www.haproxy.org/download/2.6/doc/proxy-protocol.txt>). Only configured load balancers may send
//! the header, and the parser never reads past its end.
//!
//! Other members and health checks also connect from a load balancer's host, without a header. The first byte
//! tells them apart: every header starts with a carriage return, and no request does.

use crate::ClientAddress;
use std::io::{Error, ErrorKind, IoSlice, Result};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
/// Signature, version and command, family, length.
const FIXED_HEADER_BYTES: usize = 16;
/// Addresses take at most 36 bytes. The optional fields after them (names, certificates) are small and are
/// skipped.
const HEADER_BYTES_MAX: usize = 1_024;

/// A connection with its optional PROXY header stripped.
pub(crate) struct ProxiedStream<S> {
    stream: S,
    client: ClientAddress,
    /// The header bytes received so far. `None` once the client's data starts, or if the peer is not a
    /// trusted load balancer.
    partial_header: Option<Vec<u8>>,
    /// A byte that was peeked at and must be returned by the next read.
    peeked_byte: Option<u8>,
}

impl<S> ProxiedStream<S> {
    /// The header is parsed only if the peer is one of `balancers`. From any other peer it is just a
    /// malformed request.
    pub(crate) fn new(stream: S, client: ClientAddress, balancers: &[IpAddr]) -> Self {
        let is_balancer = balancers.contains(&client.peer().ip().to_canonical());
        Self {
            stream,
            client,
            partial_header: is_balancer.then(Vec::new),
            peeked_byte: None,
        }
    }
}

impl<S: AsyncRead + Unpin> ProxiedStream<S> {
    /// Peeks at the first byte of the client's data, or returns `None` at end of stream. Must be called
    /// before any read.
    pub(crate) async fn peek_first_byte(&mut self) -> Result<Option<u8>> {
        let mut byte = [0];
        let length = self.read(&mut byte).await?;
        self.peeked_byte = (length == 1).then_some(byte[0]);
        Ok(self.peeked_byte)
    }
}

/// How many bytes to read next without consuming any of the client's data. Returns 0 when the header is
/// complete.
fn bytes_needed(header: &[u8]) -> Result<usize> {
    let invalid = |message| Err(Error::new(ErrorKind::InvalidData, message));
    let signature_bytes = header.len().min(SIGNATURE.len());
    if header[..signature_bytes] != SIGNATURE[..signature_bytes] {
        return invalid("the PROXY protocol version 2 header has an invalid signature");
    }
    match header.len() {
        0 => Ok(1),
        length if length < FIXED_HEADER_BYTES => Ok(FIXED_HEADER_BYTES - length),
        length => {
            let total_bytes = FIXED_HEADER_BYTES + usize::from(u16::from_be_bytes([header[14], header[15]]));
            match header[12] >> 4 {
                2 if total_bytes <= HEADER_BYTES_MAX => Ok(total_bytes - length),
                2 => invalid("the PROXY protocol header is too long"),
                _ => invalid("unsupported PROXY protocol version; only version 2 is supported"),
            }
        }
    }
}

/// The client's address in a complete header. Returns `None` for the load balancer's own connections and for
/// transports other than TCP.
fn client_address(header: &[u8]) -> Option<SocketAddr> {
    let (is_proxied, family, addresses) = (header[12] & 15 == 1, header[13], &header[FIXED_HEADER_BYTES..]);
    let port_at = |offset: usize| {
        Some(u16::from_be_bytes(
            addresses.get(offset..offset + 2)?.try_into().ok()?,
        ))
    };
    match family {
        _ if !is_proxied => None,
        0x11 => {
            let source: [u8; 4] = addresses.get(..4)?.try_into().ok()?;
            Some((Ipv4Addr::from(source), port_at(8)?).into())
        }
        0x21 => {
            let source: [u8; 16] = addresses.get(..16)?.try_into().ok()?;
            Some((Ipv6Addr::from(source), port_at(32)?).into())
        }
        _ => None,
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ProxiedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let this = &mut *self;
        if let Some(byte) = this.peeked_byte.take() {
            buffer.put_slice(&[byte]);
            return Poll::Ready(Ok(()));
        }
        while let Some(header) = &mut this.partial_header {
            let missing_bytes = bytes_needed(header)?;
            if missing_bytes == 0 {
                if let Some(address) = client_address(header) {
                    this.client.set_proxied(address);
                }
                this.partial_header = None;
                break;
            }
            let mut scratch = [0; HEADER_BYTES_MAX];
            let mut part = ReadBuf::new(&mut scratch[..missing_bytes]);
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut part))?;
            let is_first_read = header.is_empty();
            match part.filled() {
                // End of stream, which hyper handles.
                [] => this.partial_header = None,
                [byte] if is_first_read && *byte != SIGNATURE[0] => {
                    buffer.put_slice(&[*byte]);
                    this.partial_header = None;
                    return Poll::Ready(Ok(()));
                }
                bytes => header.extend_from_slice(bytes),
            }
        }
        Pin::new(&mut this.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ProxiedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BALANCER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

    fn header(command: u8, family: u8, addresses: &[u8]) -> Vec<u8> {
        let length = u16::try_from(addresses.len()).unwrap().to_be_bytes();
        [&SIGNATURE[..], &[0x20 | command, family], &length[..], addresses].concat()
    }

    /// Reads `bytes` as if sent by `peer`, and returns the payload and the client's address.
    async fn read_from_peer(peer: &str, bytes: &[u8]) -> Result<(Vec<u8>, String)> {
        let address = ClientAddress::new(SocketAddr::new(peer.parse().unwrap(), 9));
        let mut stream = ProxiedStream::new(bytes, address.clone(), &[BALANCER]);
        let mut payload = Vec::new();
        stream.read_to_end(&mut payload).await?;
        Ok((payload, address.to_string()))
    }

    #[tokio::test]
    async fn the_header_sets_the_client_address_and_is_stripped() {
        let ipv4 = [203, 0, 113, 7, 192, 0, 2, 1, 0xc0, 0x01, 0x1d, 0x00];
        let mut ipv6 = [0; 36];
        ipv6[..16].copy_from_slice(&"2001:db8::7".parse::<Ipv6Addr>().unwrap().octets());
        ipv6[33] = 80;
        let with_optional_field = [&ipv4[..], &[0x04, 0, 1, 9]].concat();
        let no_addresses: &[u8] = &[];
        for (header, client) in [
            (header(1, 0x11, &ipv4), "203.0.113.7:49153"),
            (header(1, 0x11, &with_optional_field), "203.0.113.7:49153"),
            (header(1, 0x21, &ipv6), "[2001:db8::7]:80"),
            (header(0, 0x11, &ipv4), "192.0.2.1:9"),
            (header(0, 0x00, no_addresses), "192.0.2.1:9"),
            (Vec::new(), "192.0.2.1:9"),
        ] {
            let bytes = [&header[..], b"GET / HTTP/1.1\r\n"].concat();
            let received = read_from_peer("192.0.2.1", &bytes).await.unwrap();
            assert_eq!(received, (b"GET / HTTP/1.1\r\n".to_vec(), client.to_owned()));
        }
    }

    #[tokio::test]
    async fn peeking_skips_the_header_and_does_not_consume_the_byte() {
        let ipv4 = [203, 0, 113, 7, 192, 0, 2, 1, 0, 1, 0, 2];
        for bytes in [
            b"GET /".to_vec(),
            [&header(1, 0x11, &ipv4), &b"GET /"[..]].concat(),
        ] {
            let address = ClientAddress::new(SocketAddr::new(BALANCER, 9));
            let mut stream = ProxiedStream::new(&bytes[..], address, &[BALANCER]);
            assert_eq!(stream.peek_first_byte().await.unwrap(), Some(b'G'));
            let mut payload = Vec::new();
            stream.read_to_end(&mut payload).await.unwrap();
            assert_eq!(payload, b"GET /");
        }
        let mut empty_stream =
            ProxiedStream::new(&b""[..], ClientAddress::new(SocketAddr::new(BALANCER, 9)), &[]);
        assert_eq!(empty_stream.peek_first_byte().await.unwrap(), None);
    }

    #[tokio::test]
    async fn a_header_from_an_untrusted_peer_is_ignored() {
        let ipv4 = [203, 0, 113, 7, 192, 0, 2, 1, 0, 1, 0, 2];
        let bytes = header(1, 0x11, &ipv4);
        let received = read_from_peer("192.0.2.9", &bytes).await.unwrap();
        assert_eq!(
            received,
            (bytes, "192.0.2.9:9".to_owned()),
            "the header must be treated as client data"
        );
    }

    #[tokio::test]
    async fn a_mutated_header_never_panics_or_invents_payload() {
        use rand::{RngExt as _, SeedableRng as _};
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        for _ in 0..20_000 {
            let (family, length) = [(0x11, 12), (0x21, 36), (0, 0)][random.random_range(0..3)];
            let mut bytes = [header(1, family, &vec![7; length]), b"payload".to_vec()].concat();
            for _ in 0..random.random_range(1..4) {
                let position = random.random_range(0..bytes.len());
                bytes[position] = random.random();
            }
            bytes.truncate(random.random_range(0..2 * bytes.len()));
            if let Ok((payload, _)) = read_from_peer("192.0.2.1", &bytes).await {
                assert!(bytes.ends_with(&payload), "{bytes:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_malformed_header_closes_the_connection() {
        let mut other_version = header(1, 0x11, &[0; 12]);
        other_version[12] = 0x11;
        let too_long = header(1, 0x11, &[0; HEADER_BYTES_MAX]);
        for bytes in [b"\r\nGET / HTTP/1.1\r\n".to_vec(), other_version, too_long] {
            let error = read_from_peer("192.0.2.1", &bytes).await.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidData);
        }
        let truncated = &header(1, 0x11, &[0; 12])[..20];
        assert_eq!(
            read_from_peer("192.0.2.1", truncated).await.unwrap().0,
            b"",
            "a truncated header is a plain end of stream"
        );
    }

    #[tokio::test]
    async fn an_ipv4_load_balancer_is_recognized_on_an_ipv6_listener() {
        let bytes = header(1, 0x11, &[203, 0, 113, 7, 192, 0, 2, 1, 0, 80, 0, 2]);
        let (payload, client) = read_from_peer("::ffff:192.0.2.1", &bytes).await.unwrap();
        assert_eq!((payload, client), (Vec::new(), "203.0.113.7:80".to_owned()));
    }
}
