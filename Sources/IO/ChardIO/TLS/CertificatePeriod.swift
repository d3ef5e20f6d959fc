import CChardOpenSSL
import Glibc

/// The validity period of a certificate, in seconds since 1970.
package struct CertificatePeriod: Sendable, Hashable {
    package var start: Double
    package var end: Double

    package init(start: Double, end: Double) {
        self.start = start
        self.end = end
    }

    /// The periods of all certificates in a PEM text, in order. Other blocks, such as keys, are skipped.
    package static func all(inPEM bytes: [UInt8]) -> [CertificatePeriod] {
        guard !bytes.isEmpty, let count = Int32(exactly: bytes.count) else { return [] }
        chard_openssl_prepare()
        // Reaching the end of the text leaves an error in OpenSSL's queue.
        defer { ERR_clear_error() }
        return bytes.withUnsafeBytes { bytes in
            guard let text = BIO_new_mem_buf(bytes.baseAddress, count) else { return [] }
            defer { BIO_free(text) }
            var periods: [CertificatePeriod] = []
            while let certificate = PEM_read_bio_X509_AUX(text, nil, { _, _, _, _ in -1 }, nil) {
                defer { X509_free(certificate) }
                var start = tm()
                var end = tm()
                guard ASN1_TIME_to_tm(X509_get0_notBefore(certificate), &start) == 1,
                    ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) == 1
                else { continue }
                periods.append(CertificatePeriod(start: Double(timegm(&start)), end: Double(timegm(&end))))
            }
            return periods
        }
    }
}
