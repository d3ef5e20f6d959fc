import CeleryWorker
import ChardIO
import ChardServices
import Testing

@Suite struct CertificateStatusTests {
    /// - Parameter hours: The start and end of each certificate in the file, relative to now.
    private func status(_ hours: [(Double, Double)], isAuthority: Bool = false) -> CertificateStatus {
        CertificateStatus(
            CertificateFile(setting: "broker", path: "/c", isAuthority: isAuthority),
            periods: hours.map { CertificatePeriod(start: $0 * 3600, end: $1 * 3600) },
            now: 0
        )
    }

    @Test(
        arguments: [
            (-16, 8, .ok), (-20, 4, .expiring), (-25, -1, .expired), (1, 25, .unusable), (-8000, 15 * 24, .ok),
            (-8000, 13 * 24, .expiring),
        ] as [(Double, Double, CertificateStatus.Level)]
    )
    func theWarningDependsOnTheLifetime(start: Double, end: Double, level: CertificateStatus.Level) {
        #expect(status([(start, end)]).level == level)
    }

    @Test func aChainEndsWithItsFirstCertificateAndABundleWithItsLast() {
        let periods: [(Double, Double)] = [(-1, 100), (-100, -3)]
        #expect(status(periods).text == "the certificate of broker, /c, expired 3h ago; renew it")
        #expect(status(periods, isAuthority: true).text == "the CA of broker, /c, expires in 4d")
    }

    @Test(arguments: ["/no/such/file", "/", "/dev/zero", #filePath])
    func aFileWithoutACertificateIsUnusable(path: String) {
        let status = CertificateStatus(CertificateFile(setting: "broker", path: path))
        #expect(status.level == .unusable && status.expiry == nil)
    }
}
