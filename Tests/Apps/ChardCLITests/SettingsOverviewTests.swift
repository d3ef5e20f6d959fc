import Testing

@testable import ChardCLI
@testable import ChardConfig
@testable import ChardSettings

@Suite struct SettingsOverviewTests {
    @Test func everyEquivalentOfACelerySettingExists() {
        let paths = SettingsOverview.all().map { $0.path + "." }
        for path in CelerySettingNames.equivalents.values {
            #expect(paths.contains { $0.hasPrefix(path + ".") }, "\(path)")
        }
    }
}
