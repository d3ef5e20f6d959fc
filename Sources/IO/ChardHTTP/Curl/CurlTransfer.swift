import CChardCurl
import CChardOpenSSL
import CChardProcess
import ChardIO

/// A libcurl easy handle, and the memory that must live as long as it does.
package final class CurlTransfer {
    package let pointer: UnsafeMutableRawPointer
    /// Why libcurl rejected the first invalid option; nil if it accepted all.
    package private(set) var refusal: String?
    private let errorBuffer: UnsafeMutablePointer<CChar>
    /// The lists that were passed as options. libcurl does not copy them.
    private var lists: [UnsafeMutablePointer<curl_slist>?] = []

    /// Initializes libcurl and OpenSSL. Each thread must call it once before it uses libcurl.
    package static func prepare() {
        chard_block_sigpipe()
        chard_openssl_prepare()
        curl_global_init(Int(CURL_GLOBAL_DEFAULT))
    }

    /// Returns nil if memory is exhausted.
    package init?() {
        guard let pointer = curl_easy_init() else { return nil }
        self.pointer = pointer
        errorBuffer = .allocate(capacity: Int(CURL_ERROR_SIZE))
        errorBuffer.initialize(repeating: 0, count: Int(CURL_ERROR_SIZE))
        note(chard_curl_set_reason(pointer, errorBuffer))
    }

    deinit {
        curl_easy_cleanup(pointer)
        for list in lists { curl_slist_free_all(list) }
        errorBuffer.deallocate()
    }

    /// libcurl's error message. The wording depends on its version.
    var errorMessage: String { String(cString: errorBuffer) }

    package func set(_ option: CURLoption, _ value: Int) { note(chard_curl_set(pointer, option, value)) }

    package func set(_ option: CURLoption, _ text: String?) { note(chard_curl_set_text(pointer, option, text)) }

    package func set(_ option: CURLoption, _ texts: [String]) {
        var list: UnsafeMutablePointer<curl_slist>?
        for text in texts { list = curl_slist_append(list, text) }
        lists.append(list)
        note(chard_curl_set_list(pointer, option, list))
    }

    /// Records the result of setting an option.
    package func note(_ code: CURLcode) {
        if code != CURLE_OK, refusal == nil { refusal = String(cString: curl_easy_strerror(code)) }
    }
}
