/// Makes Redis scripts from `.lua` files, which `Package.swift` compiles into a module as `PackageResources`.
///
/// Redis has no `require`, so a line `-- include: NAME` stands for the code of the file `NAME.lua`. A script includes
/// each file at most once. Comments on their own lines are not sent to Redis. `redis_scripts.py` reads files in the
/// same way, so that Python and Swift send the same script.
package struct LuaLibrary: Sendable {
    private static let includePrefix = "-- include: "

    private let includes: [String: [UInt8]]

    /// - Parameter includes: The files that scripts may include, by name.
    package init(includes: [String: [UInt8]] = [:]) {
        self.includes = includes
    }

    /// A library whose scripts may include these files too.
    package func adding(_ more: [String: [UInt8]]) -> LuaLibrary {
        LuaLibrary(includes: includes.merging(more) { _, new in new })
    }

    package func script(_ file: [UInt8]) -> RedisScript {
        var included: Set<String> = []
        return RedisScript(expand(file, included: &included))
    }

    private func expand(_ file: [UInt8], included: inout Set<String>) -> String {
        var source = ""
        for line in String(decoding: file, as: UTF8.self).split(whereSeparator: \.isNewline) {
            if line.hasPrefix(Self.includePrefix) {
                let name = String(line.dropFirst(Self.includePrefix.count))
                guard let part = includes[name] else { preconditionFailure("the Lua library has no file \(name).lua") }
                if included.insert(name).inserted {
                    source += expand(part, included: &included)
                }
            } else if !line.drop(while: \.isWhitespace).hasPrefix("--") {
                source += line + "\n"
            }
        }
        return source
    }
}
