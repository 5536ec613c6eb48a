//! The released structs and enums of `connect`.

use connect::*;

structs! {
    grpc::Options { tls, token, connect_timeout, keep_alive, carries_batches }
    grpc::KeepAlive { interval, timeout, while_idle }
    http::Options { tls, within, answer_bytes_max, token }
    http::HttpResponse { status, body }
    postgres::OptionError { field, reason }
    postgres::ConnectOptions {
        hosts, database, user, password, tls, connect_timeout_ms, tcp_user_timeout_ms, hears_all_out,
        primary_within_ms, application_name
    }
    Outbound { proxy, ca_file, allow_tls12 }
    ProxyError {}
    tls::TlsPaths { authorities, own, revoked, plain }
    tls::KeyPairPaths { certificate, key }
    tls::TlsTable { authorities, certificate, key, revoked, plain }
}

enums! {
    Host { Name(_), Ip(_) }
    grpc::AddressFault { Malformed { to: _, source: _ }, Token, Tls(_) }
    http::HttpRequest<'static> { Get, Post(_), Put(_) }
    postgres::TargetSession { Any, Writable }
    postgres::OpenError { Refused(_), Silent(_) }
    postgres::Durability { Local, Standbys { names: _, flushed: _ } }
    OutboundError { Authorities(_), PlaintextWithProxy }
    SecretError { Unreadable { path: _, source: _ }, Empty { path: _ } }
    tls::ClientAuthPolicy { Anybody, Members, Known }
    tls::PeerFault {
        SpeaksNoTls, UnknownAuthority, OtherName { expected: _, names: _ }, WrongTime(_), Revoked, TooOld,
        WantsCertificate, RefusesOurs(_), Other(_)
    }
    tls::FileFault {
        Unreadable { path: _, source: _ }, Unfit { path: _, reason: _ }, NoPair { certificate: _, key: _ },
        Open { path: _ }, NoAuthorities
    }
    tls::Tls { Off, On(_) }
    Token { None, Key(_), Member(_), Basic(_), Etcd(_) }
}
