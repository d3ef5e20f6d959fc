/// One way to write a setting. Readers record the forms that they accept, and ``SettingsSchema`` collects them.
package enum SettingForm: Hashable {
    /// Any single value. A more specific form of the same setting replaces this one.
    case scalar
    case flag
    case integer(ClosedRange<Int>)
    case number(ClosedRange<Double>)
    case duration(ClosedRange<Duration>)
    case size(ClosedRange<Int>)
    case choice([String])
    /// A string that matches a regular expression.
    case pattern(String)
    /// A list of one or more of these words, or one such word.
    case words([String])
    /// The word `none`.
    case noneWord
    /// `false`, without `true`.
    case falseWord
    /// A list of single values, or one such value.
    case list
    /// A list of durations, or one duration.
    case durations(ClosedRange<Duration>)
    /// A list of single values and maps, or one such item.
    case items
    /// A list with any content.
    case anyList
    /// A map with any content.
    case anyMap
    /// A map whose keys the user chooses, with one of the keys that were read.
    case names(example: String?)

    /// A regular expression for a decimal number.
    package static let decimal = "[+-]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][+-]?[0-9]+)?"
}

extension SettingsReader {
    /// Records that the key accepts these forms. Does nothing unless a schema is being generated.
    package func accept(_ key: ConfigKey, _ forms: SettingForm...) {
        guard context.forms != nil else { return }
        context.record(forms, at: path(of: key))
    }
}

extension SettingsContext {
    /// Adds forms to those that the setting at `path` accepts, without duplicates.
    func record(_ new: [SettingForm], at path: String) {
        guard forms != nil else { return }
        var accepted = forms?[path] ?? []
        for form in new where !accepted.contains(form) { accepted.append(form) }
        forms?[path] = accepted
    }
}
