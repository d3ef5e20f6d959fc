// swift-tools-version: 6.2
import PackageDescription

/// The git URL of Chard. Replace the default with that of the repository that you got Chard from.
let chard = Context.environment["CHARD_URL"] ?? "https://github.com/OWNER/chard"

let package = Package(
    name: "helpdesk",
    dependencies: [.package(url: chard, branch: "main")],
    targets: [
        .executableTarget(
            name: "helpdesk-worker",
            dependencies: [.product(name: "ChardAI", package: "chard")],
            // This linker makes rebuilds faster.
            linkerSettings: [.unsafeFlags(["-use-ld=lld"], .when(configuration: .debug))]
        ),
        .testTarget(
            name: "HelpdeskTests",
            dependencies: ["helpdesk-worker", .product(name: "ChardAITesting", package: "chard")]
        ),
    ]
)
