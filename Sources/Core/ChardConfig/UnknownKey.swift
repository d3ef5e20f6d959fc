/// A key in a settings file that its section does not have.
struct UnknownKey {
    /// The part of the key that is safe to print.
    let name: String
    /// Advice on what the user has probably meant.
    let hint: String

    init(_ key: String, among known: [String]) {
        // YAML reads `{password:secret}` as one key, and the end of `{url: amqp://user:a,b@host}` as another.
        let start = key.prefix { !":= ".contains($0) }
        let isValue = key.contains("@") && !key.contains("://") && !known.contains(String(start))
        name = isValue ? "**" : String(start)

        if let odd = TypedText.oddity(in: key) {
            hint = "it contains \(odd); use plain spaces"
        } else if isValue {
            hint = "if it is the end of a value that contains a comma, put that value in quotes"
        } else if start.endIndex == key.endIndex {
            hint = Self.hint(for: key, among: known)
        } else if key[start.endIndex] == ":" {
            hint = "add a space after the colon"
        } else {
            hint = "write a colon and a space between a key and its value"
        }
    }

    private static func hint(for key: String, among known: [String]) -> String {
        let isTypo = Suggestion.nearest(to: key, among: known) != nil
        let resemblesCelery = CelerySettingNames.resembles(key)
        if let equivalent = CelerySettingNames.equivalent(of: key), resemblesCelery || !isTypo {
            return "Chard's equivalent of this Celery setting is \(equivalent); see `chard settings \(equivalent)`"
        }
        let suggestion = Suggestion.text(for: key, among: known)
        return resemblesCelery && !isTypo ? "\(suggestion); \(CelerySettingNames.manual)" : suggestion
    }
}
