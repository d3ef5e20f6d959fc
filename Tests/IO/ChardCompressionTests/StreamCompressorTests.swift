import Testing

@testable import ChardCompression

struct StreamCompressorTests {
    private static func page(_ seed: UInt64) -> [UInt8] {
        var state = seed
        return (0..<60_000).map { _ in
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return UInt8(truncatingIfNeeded: state >> 56)
        }
    }

    /// What the bytes unpack to, though their stream has not ended.
    private static func unpacked(_ coding: StreamCompressor.Coding, _ bytes: [UInt8]) throws -> [UInt8] {
        switch coding {
        case .zstd: try unpacked(ZstdDecoder(), bytes)
        case .gzip: try unpacked(ZlibDecoder(), bytes)
        }
    }

    private static func unpacked<Decoder: StreamDecoder & ~Copyable>(
        _ decoder: consuming Decoder,
        _ bytes: [UInt8]
    ) throws -> [UInt8] {
        let output = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 1 << 20)
        defer { output.deallocate() }
        let step = try bytes.withUnsafeBufferPointer { try decoder.step($0, output) }
        return Array(output[..<step.produced])
    }

    @Test(arguments: StreamCompressor.Coding.allCases, [true, false])
    func eachPartCanBeReadAtOnce(_ coding: StreamCompressor.Coding, isQuick: Bool) throws {
        let compressor = try StreamCompressor(coding, isQuick: isQuick)
        var packed = [UInt8]()
        var original = [UInt8]()
        for part in [Array("event: main\n".utf8), [], Self.page(1), [7]] {
            packed += try compressor.compress(part)
            original += part
            #expect(try Self.unpacked(coding, packed) == original)
        }
        packed += try compressor.compress([8], isLast: true)
        let format: Compression.Format = coding == .zstd ? .zstd : .zlib
        #expect(try Compression.decompress(format, packed[...], maxBytes: 1 << 20) == original + [8])
    }

    /// A live page sends itself whole each time.
    @Test func whatWasSentBeforeCostsNothing() throws {
        let compressor = try StreamCompressor(.zstd)
        var page = Self.page(2)
        #expect(try compressor.compress(page).count > 59_000)
        page[30_000] ^= 1
        #expect(try compressor.compress(page).count < 200)
    }
}
