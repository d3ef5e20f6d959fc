import ChardRedis

extension RedisValue {
    /// The fields and values of a hash.
    package var pairs: [(String, String)] {
        let texts = array?.map { $0.text ?? "" } ?? []
        return stride(from: 0, to: texts.count - 1, by: 2).map { (texts[$0], texts[$0 + 1]) }
    }
}
