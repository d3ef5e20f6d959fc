import Glibc

/// Finds the file with the system's CAs. The wheel's libraries come from Debian, and know only Debian's location.
package enum SystemAuthorities {
    static let locations = [
        // Debian and Ubuntu
        "/etc/ssl/certs/ca-certificates.crt",
        // RHEL, Amazon Linux and Fedora
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/pki/tls/certs/ca-bundle.crt",
        // SUSE
        "/etc/ssl/ca-bundle.pem",
    ]

    /// The first readable location, or nil if the system has no such file.
    package static let file = find { access($0, R_OK) == 0 }

    static func find(isReadable: (String) -> Bool) -> String? { locations.first(where: isReadable) }
}
