import CChardCurl
import CChardOpenSSL
import CChardProcess
import ChardIO

/// A transfer of libcurl, with what libcurl uses of ours until it is gone.
package final class CurlTransfer {
    package let pointer: UnsafeMutableRawPointer
    /// Why the first option that libcurl did not take was refused; nil: it took all.
    package private(set) var refusal: String?
    private let complaint: UnsafeMutablePointer<CChar>
    private var lists: [UnsafeMutablePointer<curl_slist>?] = []

    /// To be called once by each thread that uses libcurl, before it does.
    package static func prepare() {
        chard_block_sigpipe()
        chard_openssl_prepare()
        curl_global_init(Int(CURL_GLOBAL_DEFAULT))
    }

    /// nil when there is no memory for it.
    package init?() {
        guard let pointer = curl_easy_init() else { return nil }
        self.pointer = pointer
        complaint = .allocate(capacity: Int(CURL_ERROR_SIZE))
        complaint.initialize(repeating: 0, count: Int(CURL_ERROR_SIZE))
        note(chard_curl_set_reason(pointer, complaint))
    }

    deinit {
        curl_easy_cleanup(pointer)
        for list in lists { curl_slist_free_all(list) }
        complaint.deallocate()
    }

    /// What libcurl says against the transfer, in words that depend on its version.
    var words: String { String(cString: complaint) }

    package func set(_ option: CURLoption, _ value: Int) { note(chard_curl_set(pointer, option, value)) }

    package func set(_ option: CURLoption, _ text: String?) { note(chard_curl_set_text(pointer, option, text)) }

    package func set(_ option: CURLoption, _ texts: [String]) {
        var list: UnsafeMutablePointer<curl_slist>?
        for text in texts { list = curl_slist_append(list, text) }
        lists.append(list)
        note(chard_curl_set_list(pointer, option, list))
    }

    /// Notes what libcurl said to an option.
    package func note(_ code: CURLcode) {
        if code != CURLE_OK, refusal == nil { refusal = String(cString: curl_easy_strerror(code)) }
    }
}
