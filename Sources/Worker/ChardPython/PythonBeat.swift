import ChardSettings

/// Tells `_launcher/manifest.py` whether the settings file asks for Chard's beat.
enum PythonBeat {
    static let variable = "_CHARD_OWN_BEAT"

    /// The value of the variable. Nil unless the file names a result backend or periodic tasks.
    static func text(_ root: SettingsReader) -> String? {
        // `CELERY_RESULT_BACKEND` does not count, because it names the app's backend.
        let url = root.section(ConfigKeys.Root.resultBackend, known: nil).node(ConfigKeys.ResultBackend.url)
        let hasEntries = root.section(ConfigKeys.Root.beat, known: nil).has(ConfigKeys.Beat.entries)
        return url != nil || hasEntries ? "1" : nil
    }
}
