/// One entry of a worker's reply to `registered`, such as `name [rate_limit=9/m time_limit=30]`.
struct RegisteredLine {
    let name: String
    private(set) var options: [Substring: Substring] = [:]
    /// The names of the classes in the line, such as `Declined` for `throws=(<class 'shop.Declined'>,)`.
    let classes: [String]

    /// The task's `acks_late`, or nil if the worker has not reported it.
    var acksLate: Bool? { options["acks_late"].map { $0 == "True" } }

    init?(_ text: String) {
        let parts = text.split(separator: " [", maxSplits: 1)
        guard let name = parts.first else { return nil }
        self.name = String(name)

        classes = text.split(separator: "<class '").dropFirst().compactMap { rest in
            let qualifiedName = rest.prefix { $0 != "'" }
            return qualifiedName.split(separator: ".").last.map(String.init)
        }

        let optionText = parts.count > 1 ? parts[1].dropLast() : ""
        for item in optionText.split(separator: " ") {
            let pair = item.split(separator: "=", maxSplits: 1)
            if pair.count == 2 { options[pair[0]] = pair[1] }
        }
    }
}
