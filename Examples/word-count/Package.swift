// swift-tools-version: 6.2
import PackageDescription

/// The git URL of Chard. Replace the default with that of the repository that you got Chard from.
let chard = Context.environment["CHARD_URL"] ?? "https://github.com/OWNER/chard"

let package = Package(
    name: "word-count",
    dependencies: [
        .package(url: chard, branch: "main"),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: [
        .executableTarget(
            name: "word-count-service",
            dependencies: [
                .product(name: "ChardAI", package: "chard"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ]
        )
    ]
)
