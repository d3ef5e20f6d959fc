import Foundation

/// The program that `make fuzz` runs. `CHARD_FUZZ_PARSER` selects the parser, and the arguments are libFuzzer's.
///
/// A target may reject its input. It must not crash, hang, use unbounded memory or fail a `precondition`.
@main
enum Fuzzer {
    private static let targets: [String: @Sendable ([UInt8]) -> Void] = [
        "json": JSONTarget.run,
        "msgpack": MessagePackTarget.run,
        "amqp": AMQPTarget.run,
        "message": MessageTarget.run,
        "frames": FrameTarget.run,
        "cron": CronTarget.run,
        "url": URLTarget.run,
        "expression": ExpressionTarget.run,
    ]

    static let selected: @Sendable ([UInt8]) -> Void = {
        guard let name = ProcessInfo.processInfo.environment["CHARD_FUZZ_PARSER"], let target = targets[name] else {
            print("set CHARD_FUZZ_PARSER to one of: \(targets.keys.sorted().joined(separator: ", "))")
            exit(2)
        }
        return target
    }()

    // SwiftPM replaces libFuzzer's `main` with this one.
    static func main() {
        var count = CommandLine.argc
        var arguments = CommandLine.unsafeArgv
        exit(runDriver(&count, &arguments) { testOneInput($0, $1) })
    }
}

@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ start: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    Fuzzer.selected(Array(UnsafeBufferPointer(start: start, count: count)))
    return 0
}

@_silgen_name("LLVMFuzzerRunDriver")
private func runDriver(
    _ count: UnsafeMutablePointer<Int32>,
    _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
    _ test: @convention(c) (UnsafePointer<UInt8>?, Int) -> Int32
) -> Int32
