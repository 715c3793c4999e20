//! Slow requests from the logs of members.

structure! {
    /// Slow requests with the same operation and key prefix. This structure is a cetcd extension.
    out EtcdSlowGroup {
        /// The gRPC method, such as Range, Put, DeleteRange or Txn.
        "Operation" operation: String => example("Range");
        /// The prefix of the requests' first keys. Bytes that are not visible text are written as `\xNN`.
        "Prefix" prefix: String => example("/registry/pods/");
        /// The first key of the slowest request, written as in Prefix.
        "SlowestKey" slowest_key: String => example("/registry/pods/default/");
        /// Number of requests.
        "Count" count: u64 => example("12");
        /// Sum of their durations.
        "TotalMilliseconds" total_milliseconds: u64 => example("6000");
        /// The longest duration.
        "MaxMilliseconds" max_milliseconds: u64 => example("900");
        /// Size of the largest response.
        "MaxResponseBytes" max_response_bytes: u64 => example("48000000");
        /// When the latest one was logged, RFC 3339 in UTC.
        "LastTime" last_time: String => example("2026-01-01T03:00:00Z");
        /// Up to five clients, with the most requests first.
        "Clients" clients: Vec<EtcdSlowClient>;
    }
}

structure! {
    /// A client that sent slow requests. This structure is a cetcd extension.
    out EtcdSlowClient {
        /// The IP address. Null if it is unknown: etcd logs an address only for requests over 300 ms, and the endpoint
        /// must still remember the connection.
        "Address" address: Option<String> => example("10.0.0.7");
        /// Number of requests.
        "Count" count: u64 => example("12");
    }
}
