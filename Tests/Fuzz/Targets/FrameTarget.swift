import ChardChildProcesses

@testable import ChardEngine

/// The frames between a worker and its child processes.
enum FrameTarget {
    static func run(_ bytes: [UInt8]) {
        let frames = split(bytes, inPiecesOf: max(1, bytes.count))
        precondition(frames == split(bytes, inPiecesOf: 61), "the frames depend on how the stream is read")
        for frame in frames + [bytes] {
            _ = PoolJob(frame)
            if let answer = PoolAnswer(frame) {
                precondition(PoolAnswer(answer.frame) != nil, "a written answer cannot be read")
            }
            var reader = PoolFrameReader(frame)
            _ = (reader.byte(), reader.uint32())
            _ = PythonJobResult(&reader)?.report
        }
    }

    private static func split(_ bytes: [UInt8], inPiecesOf size: Int) -> [[UInt8]] {
        var reader = FrameReader()
        var frames: [[UInt8]] = []
        for start in stride(from: 0, to: bytes.count, by: size) {
            reader.append(bytes[start...].prefix(size))
            while let frame = reader.next() { frames.append(frame) }
        }
        return frames
    }
}
