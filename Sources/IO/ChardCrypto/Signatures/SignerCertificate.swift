import CChardOpenSSL
import Glibc

/// The certificate of a program that signs messages. As in Celery, it is trusted directly, not through its CA.
struct SignerCertificate: Sendable {
    /// Celery's name for the certificate: the values of the issuer's attributes and the serial number, separated by
    /// spaces.
    let id: String
    /// When the certificate expires, in seconds since 1970.
    let expiry: Double
    let key: RSAKey

    /// Reads the first certificate of a PEM file. Any others are its CAs, whose keys must not be trusted to sign
    /// messages.
    init(pem: [UInt8]) throws(SigningError) {
        guard let certificate = PEMText.read(pem, { PEM_read_bio_X509($0, nil, nil, nil) }) else {
            throw SigningError("it contains no PEM certificate")
        }
        defer { X509_free(certificate) }
        var time = tm()
        guard ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &time) == 1, let serial = Self.serial(of: certificate),
            let publicKey = X509_get_pubkey(certificate)
        else { throw SigningError("its certificate is malformed") }
        key = try RSAKey(owning: publicKey)
        id = "\(Self.issuer(of: certificate)) \(serial)"
        expiry = Double(timegm(&time))
    }

    private static func issuer(of certificate: OpaquePointer) -> String {
        let name = X509_get_issuer_name(certificate)
        return (0..<X509_NAME_entry_count(name)).map { index -> String in
            var text: UnsafeMutablePointer<UInt8>?
            let count = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, index)))
            defer { CRYPTO_free(text, nil, 0) }
            return String(decoding: UnsafeBufferPointer(start: text, count: max(0, Int(count))), as: UTF8.self)
        }.joined(separator: " ")
    }

    private static func serial(of certificate: OpaquePointer) -> String? {
        guard let number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), nil) else { return nil }
        defer { BN_free(number) }
        guard let digits = BN_bn2dec(number) else { return nil }
        defer { CRYPTO_free(digits, nil, 0) }
        return String(cString: digits)
    }
}
