import ChardIO

/// A configured outgoing connection, for the security check and the expiry of certificates.
package struct ConnectionSecurity: Sendable, Hashable {
    /// The section that configures the connection, such as `broker` or `vectors.stores.a`.
    package let setting: String
    /// The settings in effect, including URL parameters. Nil if the connection may be unencrypted.
    package let tls: TLSSettings?
    /// The hosts that are connected to. Empty if they are not known.
    package var hosts: [String] = []
}
