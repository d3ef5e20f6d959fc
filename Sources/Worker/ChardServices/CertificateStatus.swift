import ChardIO
import ChardSettings
import Foundation
import Synchronization

/// The state of a certificate file, which shows whether it needs attention.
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
    /// When the certificate expires, in seconds since 1970. Nil if the file contains no certificate.
    package let expiry: Double?
    /// A sentence that names the file and its state.
    package let text: String

    /// Renewal tools act after about two thirds of the lifetime, so a certificate in its last fifth is overdue.
    private static let warningShare = 0.2
    /// The longest time before its expiry at which a certificate causes a warning, in seconds.
    private static let longestWarning = 14 * 86_400.0

    package init(_ file: CertificateFile, now: Double = WallClock.seconds) {
        let contents = Contents.of(file)
        self.init(file, periods: contents.periods, keyProblem: contents.keyProblem, now: now)
    }

    package init(_ file: CertificateFile, periods: [CertificatePeriod], keyProblem: String? = nil, now: Double) {
        // A chain needs all of its certificates. A CA bundle keeps the outgoing CA beside its successor.
        let period = file.isAuthority ? periods.max { $0.end < $1.end } : periods.min { $0.end < $1.end }
        let (level, state) = Self.assess(period, isAuthority: file.isAuthority, keyProblem: keyProblem, now: now)
        self.file = file
        self.level = level
        expiry = period?.end
        text = "the \(file.isAuthority ? "CA" : "certificate") of \(file.setting), \(file.path), \(state)"
    }

    private static func assess(
        _ period: CertificatePeriod?,
        isAuthority: Bool,
        keyProblem: String?,
        now: Double
    ) -> (level: Level, state: String) {
        guard let period else { return (.unusable, "cannot be read as PEM; check its path, format and permissions") }
        let remaining = period.end - now
        if remaining < 0 { return (.expired, "expired \(roughDuration(-remaining)) ago; renew it") }
        if let keyProblem { return (.unusable, "cannot be used: \(keyProblem); replace both files") }
        if period.start > now, !isAuthority {
            return (.unusable, "is not valid for another \(roughDuration(period.start - now)); check the clocks")
        }

        let isOverdue = remaining < min((period.end - period.start) * warningShare, longestWarning)
        return isOverdue
            ? (.expiring, "expires in \(roughDuration(remaining)); renew it")
            : (.ok, "expires in \(roughDuration(remaining))")
    }

    /// Formats a duration in the largest unit of which it has at least two.
    private static func roughDuration(_ seconds: Double) -> String {
        let units: [(size: Double, name: String)] = [(86_400, "d"), (3600, "h"), (60, "m")]
        let (size, name) = units.first { seconds >= 2 * $0.size } ?? (1, "s")
        return "\(Int(seconds / size))\(name)"
    }

    /// The parsed content of a file. It is cached until the file changes, because health probes arrive every few
    /// seconds.
    private struct Contents {
        var stamps: [FileStamp?]
        var periods: [CertificatePeriod] = []
        var keyProblem: String?

        private static let maxFileSize = 4 << 20
        private static let cache = Mutex<[CertificateFile: Contents]>([:])

        static func of(_ file: CertificateFile) -> Contents {
            let stamps = [file.path, file.keyPath].map { $0.flatMap(FileStamp.init) }
            if let cached = cache.withLock({ $0[file] }), cached.stamps == stamps { return cached }

            var contents = Contents(stamps: stamps)
            // The file is read as bytes, because the text around PEM blocks may have any encoding.
            guard let data = try? FileHandle(forReadingAtPath: file.path)?.read(upToCount: maxFileSize) else {
                return contents
            }
            contents.periods = CertificatePeriod.all(inPEM: Array(data))
            contents.keyProblem = checkKey(of: file)
            if contents.keyProblem == nil { cache.withLock { $0[file] = contents } }
            return contents
        }

        /// Returns why the file's key cannot be used with its certificate, or nil if it can or is not checked.
        private static func checkKey(of file: CertificateFile) -> String? {
            guard let keyPath = file.keyPath else { return nil }
            // The keys for libpq and for signing may have a password, which is not known here.
            if (try? SettingsFile.contents(of: keyPath))?.contains("ENCRYPTED") == true { return nil }
            do {
                _ = try TLSContext(certificatePath: file.path, keyPath: keyPath)
                return nil
            } catch {
                return error.description
            }
        }
    }
}
