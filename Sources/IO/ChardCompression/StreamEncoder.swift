import CChardCompression

/// libzstd's or zlib's encoder for one stream (zstd.h, `ZSTD_compressStream2`; zlib.h, `deflate`).
struct StreamEncoder: ~Copyable {
    private enum Context {
        case zstd(OpaquePointer)
        /// zlib keeps a pointer back to the stream, so the stream must not move.
        case gzip(UnsafeMutablePointer<z_stream>)
    }

    /// zstd's window is 512 KiB, several times a large page of the monitor. Browsers accept up to 8 MiB (RFC 9659).
    private static let windowLog: Int32 = 19
    /// zlib's largest window is 15 bits, and adding 16 selects gzip's header.
    private static let gzipWindowBits: Int32 = 15 + 16
    /// zlib's default `memLevel`.
    private static let gzipMemoryLevel: Int32 = 8
    private static let chunkSize = 32 << 10

    private let context: Context

    init(_ coding: StreamCompressor.Coding, isQuick: Bool) throws(CompressionError) {
        switch coding {
        case .zstd:
            guard let encoder = ZSTD_createCCtx() else { throw .tooMuchMemory(.zstd) }
            ZSTD_CCtx_setParameter(encoder, ZSTD_c_compressionLevel, isQuick ? 1 : 3)
            ZSTD_CCtx_setParameter(encoder, ZSTD_c_windowLog, Self.windowLog)
            context = .zstd(encoder)
        case .gzip:
            let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
            stream.initialize(to: z_stream())
            let size = Int32(MemoryLayout<z_stream>.size)
            let status = deflateInit2_(
                stream,
                isQuick ? 1 : 6,
                Z_DEFLATED,
                Self.gzipWindowBits,
                Self.gzipMemoryLevel,
                Z_DEFAULT_STRATEGY,
                ZLIB_VERSION,
                size
            )
            guard status == Z_OK else {
                stream.deallocate()
                throw .tooMuchMemory(.zlib)
            }
            context = .gzip(stream)
        }
    }

    deinit {
        switch context {
        case .zstd(let encoder): ZSTD_freeCCtx(encoder)
        case .gzip(let stream):
            deflateEnd(stream)
            stream.deallocate()
        }
    }

    mutating func compress(_ bytes: [UInt8], isLast: Bool) throws(CompressionError) -> [UInt8] {
        let chunk = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: Self.chunkSize)
        defer { chunk.deallocate() }
        return try bytes.withUnsafeBufferPointer { input throws(CompressionError) in
            var compressed: [UInt8] = []
            var consumed = 0
            var isDone = false
            while !isDone {
                let step = try step(UnsafeBufferPointer(rebasing: input[consumed...]), into: chunk, isLast: isLast)
                consumed += step.consumed
                compressed += chunk[..<step.produced]
                isDone = step.ended
            }
            return compressed
        }
    }

    /// Compresses until the output is full. It also flushes, so that the receiver can decode all of the input.
    private func step(
        _ input: UnsafeBufferPointer<UInt8>,
        into output: UnsafeMutableBufferPointer<UInt8>,
        isLast: Bool
    ) throws(CompressionError) -> StreamStep {
        switch context {
        case .zstd(let encoder):
            var source = ZSTD_inBuffer(src: input.baseAddress, size: input.count, pos: 0)
            var target = ZSTD_outBuffer(dst: output.baseAddress, size: output.count, pos: 0)
            let remaining = ZSTD_compressStream2(encoder, &target, &source, isLast ? ZSTD_e_end : ZSTD_e_flush)
            guard ZSTD_isError(remaining) == 0 else {
                throw .unpackable(.zstd, reason: String(cString: ZSTD_getErrorName(remaining)))
            }
            return StreamStep(consumed: source.pos, produced: target.pos, ended: remaining == 0)
        case .gzip(let stream):
            stream.pointee.next_in = UnsafeMutablePointer(mutating: input.baseAddress)
            stream.pointee.avail_in = UInt32(input.count)
            stream.pointee.next_out = output.baseAddress
            stream.pointee.avail_out = UInt32(output.count)
            let status = deflate(stream, isLast ? Z_FINISH : Z_SYNC_FLUSH)
            guard [Z_OK, Z_STREAM_END, Z_BUF_ERROR].contains(status) else {
                throw .unpackable(.zlib, reason: "error \(status)")
            }
            return StreamStep(
                consumed: input.count - Int(stream.pointee.avail_in),
                produced: output.count - Int(stream.pointee.avail_out),
                // Unused output space means that nothing is still buffered.
                ended: isLast ? status == Z_STREAM_END : stream.pointee.avail_out > 0
            )
        }
    }
}
