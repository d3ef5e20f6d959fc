import ChardIO
import ChardMail
import ChardMonitorModel
import Foundation
import Synchronization

/// Writes an e-mail to all addresses. One that may be taken later is tried again, without the others.
final class EmailNotifier: AlertNotifier {
    /// How far the newest notice has come.
    private struct Progress: Sendable {
        var notice: String
        var left: [String]
        /// Those that are refused for good.
        var refused: [MailCall.Refusal] = []
    }

    let settings: EmailSettings
    private let progress: Mutex<Progress>

    init(settings: EmailSettings) {
        self.settings = settings
        progress = Mutex(Progress(notice: "", left: []))
    }

    var name: String { "email" }
    var destination: String { "\(settings.to.joined(separator: ", ")) via \(place)" }
    private var place: String { "\(settings.host):\(settings.port)" }

    func send(_ notice: AlertNotice) async throws -> String? {
        var progress = progress.withLock { $0 }
        if progress.notice != notice.id { progress = Progress(notice: notice.id, left: settings.to) }
        let refusals = try await deliver(notice, to: progress.left)
        progress.refused += refusals.filter(\.isFinal)
        let later = refusals.filter { !$0.isFinal }
        progress.left = later.map(\.address)
        self.progress.withLock { $0 = progress }
        guard later.isEmpty else { throw AlertDeliveryError("\(place): temporarily rejected \(Self.list(later))") }
        return progress.refused.isEmpty ? nil : "\(place): rejected \(Self.list(progress.refused))"
    }

    private func deliver(_ notice: AlertNotice, to addresses: [String]) async throws -> [MailCall.Refusal] {
        do {
            return try await call(notice, to: addresses).send()
        } catch let failure as MailCall.Failure {
            throw error(failure)
        }
    }

    private func call(_ notice: AlertNotice, to addresses: [String]) async throws -> MailCall {
        var call = MailCall(
            server: ServerAddress(settings.host, settings.port),
            security: settings.security == .none ? .none : settings.security == .tls ? .tls : .starttls,
            hello: settings.hello,
            from: settings.from,
            to: addresses,
            message: Array(Self.message(notice, settings).utf8)
        )
        call.tls = settings.tls
        if let user = settings.user {
            call.login = .password(user: user, settings.password ?? "")
            if let oauth = settings.oauth { call.login = .bearer(user: user, try await oauth.token()) }
        }
        return call
    }

    private func error(_ failure: MailCall.Failure) -> AlertDeliveryError {
        switch failure {
        case .timedOut: AlertDeliveryError("\(place): timed out")
        case .noRecipient(let refusals):
            AlertDeliveryError(
                "\(place): rejected \(Self.list(refusals))",
                isFinal: refusals.allSatisfy(\.isFinal)
            )
        case .refused(let what, let code):
            AlertDeliveryError("\(place): rejected \(what) with \(code)", isFinal: code >= 500)
        case .unable(let reason): AlertDeliveryError("\(place): \(reason); see monitor.alerts.email", isFinal: true)
        case .unreachable(let reason): AlertDeliveryError("\(place): cannot connect (\(reason))")
        }
    }

    private static func list(_ refusals: [MailCall.Refusal]) -> String {
        refusals.map(\.description).joined(separator: ", ")
    }

    /// The mail's header and body (RFC 5322), lines ended by CRLF. Texts of strangers can't begin a header: the subject is
    /// encoded where it is not plain (RFC 2047), and the body is base 64.
    static func message(_ notice: AlertNotice, _ settings: EmailSettings) -> String {
        let domain = settings.from.split(separator: "@").last.map(String.init) ?? "chard"
        let body = Data((notice.lines.joined(separator: "\n") + "\n").utf8).base64EncodedString()
        let headers = [
            "From: Chard <\(settings.from)>", "To: \(settings.to.joined(separator: ",\r\n "))",
            "Subject: \(subject(notice.title))", "Date: \(date(notice.time))",
            "Message-ID: <\(notice.id)@\(domain)>", "MIME-Version: 1.0",
            "Content-Type: text/plain; charset=utf-8", "Content-Transfer-Encoding: base64",
            "Auto-Submitted: auto-generated",
        ]
        return (headers + [""] + lines(of: body, 76)).joined(separator: "\r\n") + "\r\n"
    }

    private static func subject(_ text: String) -> String {
        let short = Format.short(text, 120)
        // A line that looks like an encoded word is encoded too.
        let isPlain =
            short.unicodeScalars.allSatisfy { (32...126).contains($0.value) } && !short.contains("=?")
            && short.utf8.count < 70
        guard !isPlain else { return short }
        var words: [String] = []
        var word = ""
        // An encoded word has 75 characters at most, and holds whole characters.
        for character in short.unicodeScalars {
            if word.utf8.count + 4 > 42 {
                words.append(word)
                word = ""
            }
            word.unicodeScalars.append(character)
        }
        words.append(word)
        return words.map { "=?utf-8?B?\(Data($0.utf8).base64EncodedString())?=" }.joined(separator: "\r\n ")
    }

    private static func date(_ time: Double) -> String {
        let formatter = DateFormatter()
        formatter.locale = Locale(identifier: "en_US_POSIX")
        formatter.timeZone = .gmt
        formatter.dateFormat = "EEE, dd MMM yyyy HH:mm:ss '+0000'"
        return formatter.string(from: Date(timeIntervalSince1970: min(max(0, time), 4e9)))
    }

    private static func lines(of text: String, _ width: Int) -> [String] {
        let bytes = Array(text.utf8)
        return stride(from: 0, to: bytes.count, by: width).map { start in
            String(decoding: bytes[start..<min(start + width, bytes.count)], as: UTF8.self)
        }
    }
}
