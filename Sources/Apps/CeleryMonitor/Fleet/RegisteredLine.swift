/// One entry of a worker's reply to `registered`, such as `name [rate_limit=9/m time_limit=30]`.
struct RegisteredLine {
    let name: String
    private(set) var options: [Substring: Substring] = [:]
    /// `Declined` of `throws=(<class 'shop.Declined'>,)`.
    let classes: [String]

    /// Nil if the worker has not reported it.
    var acksLate: Bool? { options["acks_late"].map { $0 == "True" } }

    init?(_ text: String) {
        let parts = text.split(separator: " [", maxSplits: 1)
        guard let name = parts.first else { return nil }
        self.name = String(name)
        classes = text.split(separator: "<class '").dropFirst().compactMap {
            $0.prefix { $0 != "'" }.split(separator: ".").last.map(String.init)
        }
        for item in (parts.count > 1 ? parts[1].dropLast() : "").split(separator: " ") {
            let pair = item.split(separator: "=", maxSplits: 1)
            if pair.count == 2 { options[pair[0]] = pair[1] }
        }
    }
}
