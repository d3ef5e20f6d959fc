import CChardCurl
import ChardHTTP
import ChardIO
import Foundation
import Synchronization

/// Sends one email with libcurl, on its own thread, because emails are rare and servers can be slow.
final class MailTransfer: Sendable {
    typealias Outcome = Result<[MailCall.Refusal], MailCall.Failure>

    private let call: MailCall
    private let isCancelled = Atomic(false)

    init(_ call: MailCall) { self.call = call }

    /// Asks the transfer to stop. libcurl checks for that about once a second.
    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    func start(_ continuation: CheckedContinuation<Outcome, Never>) {
        let thread = Thread { [self] in
            CurlTransfer.prepare()
            let session = Session(call) { self.isCancelled.load(ordering: .relaxed) }
            var curl = CurlTransfer()
            continuation.resume(returning: curl.map(session.run) ?? .failure(.unreachable("out of memory")))
            // libcurl still sends QUIT, which calls back into the session.
            withExtendedLifetime(session) { curl = nil }
        }
        thread.name = "chard-mail"
        thread.start()
    }

    /// The state of libcurl's callbacks, used only on its thread.
    private final class Session {
        private let call: MailCall
        private let isCancelled: () -> Bool
        private var dialogue: MailDialogue
        /// How many bytes of the message libcurl has read.
        private var bytesSent = 0

        init(_ call: MailCall, isCancelled: @escaping () -> Bool) {
            self.call = call
            self.isCancelled = isCancelled
            dialogue = MailDialogue(to: call.to)
        }

        func run(_ curl: CurlTransfer) -> Outcome {
            setOptions(curl)
            chard_curl_on_dialogue(
                curl.pointer,
                Unmanaged.passUnretained(self).toOpaque(),
                { buffer, size, count, context in
                    Session.fromContext(context).fill(UnsafeMutableRawBufferPointer(start: buffer, count: size * count))
                },
                { _, kind, bytes, count, context in
                    Session.fromContext(context).recordDialogue(
                        kind,
                        UnsafeRawBufferPointer(start: bytes, count: count)
                    )
                    return 0
                },
                { context, _, _, _, _ in Session.fromContext(context).isCancelled() ? 1 : 0 }
            )
            if let refusal = curl.refusal { return .failure(.unable(refusal)) }
            let code = curl_easy_perform(curl.pointer)
            return code == CURLE_OK ? .success(dialogue.refusals) : .failure(failure(code, curl))
        }

        private func setOptions(_ curl: CurlTransfer) {
            let scheme = call.security == .tls ? "smtps" : "smtp"
            let hello = call.hello.addingPercentEncoding(withAllowedCharacters: .urlHostAllowed) ?? ""
            curl.set(CURLOPT_URL, "\(scheme)://\(call.server)/\(hello)")
            curl.set(CURLOPT_PROTOCOLS_STR, "smtp,smtps")
            if call.security == .starttls { curl.set(CURLOPT_USE_SSL, chard_curl_always_tls) }
            curl.trust(call.tls)
            // An empty proxy makes libcurl ignore the one in the environment.
            curl.set(CURLOPT_PROXY, "")
            curl.set(CURLOPT_NOSIGNAL, 1)
            curl.set(CURLOPT_CONNECTTIMEOUT_MS, 10_000)
            curl.set(CURLOPT_TIMEOUT_MS, max(1, Int(call.timeout / .milliseconds(1))))
            curl.set(CURLOPT_QUICK_EXIT, 1)

            switch call.login {
            case .password(let user, let password):
                curl.set(CURLOPT_USERNAME, user)
                curl.set(CURLOPT_PASSWORD, password)
                curl.set(CURLOPT_LOGIN_OPTIONS, "AUTH=PLAIN;AUTH=LOGIN")
            case .bearer(let user, let token):
                curl.set(CURLOPT_USERNAME, user)
                curl.set(CURLOPT_XOAUTH2_BEARER, token)
                curl.set(CURLOPT_LOGIN_OPTIONS, "AUTH=OAUTHBEARER;AUTH=XOAUTH2")
            case nil: break
            }

            curl.set(CURLOPT_MAIL_FROM, call.from)
            curl.set(CURLOPT_MAIL_RCPT, call.to)
            curl.note(chard_curl_allow_refusals(curl.pointer))
            curl.set(CURLOPT_UPLOAD, 1)
            curl.set(CURLOPT_INFILESIZE, call.message.count)
        }

        private func failure(_ code: CURLcode, _ curl: CurlTransfer) -> MailCall.Failure {
            if code == CURLE_OPERATION_TIMEDOUT { return .timedOut }
            if let (command, code) = dialogue.refused { return .refused(command, code: code) }
            if !dialogue.refusals.isEmpty, dialogue.refusals.count == call.to.count {
                return .noRecipient(dialogue.refusals)
            }
            switch code {
            case CURLE_USE_SSL_FAILED: return .unable("the server does not support STARTTLS")
            case CURLE_LOGIN_DENIED: return .unable("the server does not support the configured authentication method")
            case CURLE_WEIRD_SERVER_REPLY: return .unreachable("the response is not SMTP")
            default: return .unreachable(curl.reason(code, host: call.server.host))
            }
        }

        // MARK: Callbacks

        private static func fromContext(_ context: UnsafeMutableRawPointer?) -> Session {
            Unmanaged.fromOpaque(context!).takeUnretainedValue()
        }

        /// Copies the next part of the message into libcurl's buffer, and returns its size.
        private func fill(_ buffer: UnsafeMutableRawBufferPointer) -> Int {
            let part = call.message[bytesSent...].prefix(buffer.count)
            buffer.copyBytes(from: part)
            bytesSent += part.count
            return part.count
        }

        /// Passes the commands and replies in libcurl's debug output to the dialogue.
        private func recordDialogue(_ kind: curl_infotype, _ bytes: UnsafeRawBufferPointer) {
            guard kind == CURLINFO_HEADER_IN || kind == CURLINFO_HEADER_OUT else { return }
            for line in bytes.split(whereSeparator: { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }) {
                let text = String(decoding: line, as: UTF8.self)
                if kind == CURLINFO_HEADER_OUT { dialogue.sent(text) } else { dialogue.received(text) }
            }
        }
    }
}
