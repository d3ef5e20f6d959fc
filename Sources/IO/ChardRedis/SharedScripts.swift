/// The scripts that the Python package runs too. `redis_scripts.lua` is a link to its file, which is compiled in.
package enum SharedScripts {
    private static let sources: [Substring: String] = {
        var sources: [Substring: String] = [:]
        var name: Substring = ""
        for line in String(decoding: PackageResources.redis_scripts_lua, as: UTF8.self).split(
            whereSeparator: \.isNewline
        ) {
            if line.hasPrefix("--- ") {
                let words = line.dropFirst(4).split { $0 == ":" || $0 == " " }
                name = words[0]
                sources[name] = words.dropFirst().map { source(of: $0, in: sources) }.joined()
            } else if !line.drop(while: \.isWhitespace).hasPrefix("--") {
                sources[name, default: ""] += line + "\n"
            }
        }
        return sources
    }()

    package static subscript(name: Substring) -> RedisScript { RedisScript(source(of: name, in: sources)) }

    private static func source(of name: Substring, in sources: [Substring: String]) -> String {
        guard let source = sources[name] else { preconditionFailure("redis_scripts.lua has no script \(name)") }
        return source
    }
}
