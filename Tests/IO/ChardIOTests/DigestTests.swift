import Testing

@testable import ChardIO

/// Against the examples of the standards, and where Chard's own use differs from them.
@Suite struct DigestTests {
    private let text = Array("abc".utf8)

    @Test func hashes() {
        let sha256 = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        #expect(Digest.hex(Digest.sha256(text)) == sha256)
        #expect(Digest.hex(Digest.md5(text)) == "900150983cd24fb0d6963f7d28e17f72")
        #expect(Digest.hex(Digest.md5([])) == "d41d8cd98f00b204e9800998ecf8427e")
        let stream = DigestStream()
        stream.add([])
        stream.add(text.prefix(1))
        stream.add(text.dropFirst())
        #expect(Digest.hex(stream.end()) == sha256)
    }

    /// RFC 4231, test case 2; and a key longer than a block, test case 6.
    @Test func signatures() {
        let short = Digest.hmac(Array("what do ya want for nothing?".utf8), key: Array("Jefe".utf8))
        #expect(Digest.hex(short) == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
        let text = Array("Test Using Larger Than Block-Size Key - Hash Key First".utf8)
        let long = Digest.hmac(text, key: [UInt8](repeating: 0xaa, count: 131))
        #expect(Digest.hex(long) == "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54")
        #expect(Digest.areEqual(short, short))
        #expect(!Digest.areEqual(short, long))
        #expect(!Digest.areEqual(short, Array(short.dropLast())))
    }

    /// RFC 7914 §12, the first 32 bytes of the second example.
    @Test func keysOfPasswords() {
        let salt = Array("NaCl".utf8)
        let key = Digest.scrypt(Array("password".utf8), salt: salt, rounds: 1024, blockSize: 8, parallelism: 16)
        #expect(key.map(Digest.hex) == "fdbabe1c9d3472007856e7190d01e9fe7c6ad7cbc8237830e77376634b373162")
        #expect(Digest.scrypt(text, salt: salt, rounds: 3, blockSize: 8, parallelism: 1) == nil)
    }
}
