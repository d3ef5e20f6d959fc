import ChardIO
import ChardSettings
import Foundation
import Synchronization

/// Whether a certificate file needs attention.
package struct CertificateStatus: Sendable {
    package enum Level: String, Sendable {
        case ok
        /// The renewal is overdue, but connections still work.
        case expiring
        /// The file is missing, damaged or not valid yet. A renewal in progress can look like this for a moment.
        case unusable
        case expired
    }

    package let file: CertificateFile
    package let level: Level
    /// Seconds since 1970, or nil if the file contains no certificate.
    package let expiry: Double?
    /// A sentence that names the file and its state.
    package let text: String

    /// Renewal tools act after about two thirds of the lifetime, so a certificate in its last fifth is overdue.
    private static let warningShare = 0.2
    private static let longestWarning = 14 * 86_400.0

    package init(_ file: CertificateFile, now: Double = WallClock.seconds) {
        let contents = Contents.of(file)
        self.init(file, periods: contents.periods, keyProblem: contents.keyProblem, now: now)
    }

    package init(_ file: CertificateFile, periods: [CertificatePeriod], keyProblem: String? = nil, now: Double) {
        // A chain needs all of its certificates. A CA bundle keeps the outgoing CA beside its successor.
        let period = file.isAuthority ? periods.max { $0.end < $1.end } : periods.min { $0.end < $1.end }
        let (level, state) = Self.judge(period, isAuthority: file.isAuthority, keyProblem: keyProblem, now: now)
        self.file = file
        self.level = level
        expiry = period?.end
        text = "the \(file.isAuthority ? "CA" : "certificate") of \(file.setting), \(file.path), \(state)"
    }

    private static func judge(
        _ period: CertificatePeriod?,
        isAuthority: Bool,
        keyProblem: String?,
        now: Double
    ) -> (Level, String) {
        guard let period else { return (.unusable, "cannot be read as PEM; check its path, format and permissions") }
        let left = period.end - now
        if left < 0 { return (.expired, "expired \(rounded(-left)) ago; renew it") }
        if let keyProblem { return (.unusable, "cannot be used: \(keyProblem); replace both files") }
        if period.start > now, !isAuthority {
            return (.unusable, "is not valid for another \(rounded(period.start - now)); check the clocks")
        }
        let isOverdue = left < min((period.end - period.start) * warningShare, longestWarning)
        return isOverdue ? (.expiring, "expires in \(rounded(left)); renew it") : (.ok, "expires in \(rounded(left))")
    }

    private static func rounded(_ seconds: Double) -> String {
        let units = [(86_400.0, "d"), (3600, "h"), (60, "m")]
        let (size, name) = units.first { seconds >= 2 * $0.0 } ?? (1, "s")
        return "\(Int(seconds / size))\(name)"
    }

    /// Probes ask every few seconds, so a file is parsed again only when it has changed.
    private struct Contents {
        var stamps: [FileStamp?]
        var periods: [CertificatePeriod] = []
        var keyProblem: String?

        private static let cache = Mutex<[CertificateFile: Contents]>([:])

        static func of(_ file: CertificateFile) -> Contents {
            let stamps = [file.path, file.keyPath].map { $0.flatMap { FileStamp($0) } }
            if let known = cache.withLock({ $0[file] }), known.stamps == stamps { return known }
            var contents = Contents(stamps: stamps)
            // The text around PEM blocks may have any encoding.
            guard let data = try? FileHandle(forReadingAtPath: file.path)?.read(upToCount: 4 << 20) else {
                return contents
            }
            contents.periods = CertificatePeriod.all(inPEM: Array(data))
            // libpq and the signing keys may have a password, which is not known here.
            if let key = file.keyPath, (try? SettingsFile.contents(of: key))?.contains("ENCRYPTED") != true {
                do { _ = try TLSContext(certificatePath: file.path, keyPath: key) } catch {
                    contents.keyProblem = error.description
                }
            }
            if contents.keyProblem == nil { cache.withLock { $0[file] = contents } }
            return contents
        }
    }
}
