/// Makes Redis scripts from `.lua` files, which `Package.swift` compiles into a module as `PackageResources`.
///
/// Redis has no `require`, so a line `-- include: NAME` stands for the code of the file `NAME.lua`. A script includes
/// each file at most once. Comments on their own lines are not sent to Redis. `redis_scripts.py` reads files in the
/// same way, so that Python and Swift send the same script.
///
/// Lua creates a script's functions again on each call. So a frequent script includes what it seldom needs inside the
/// block that uses it. That file's names are then known only in that block, so a file that two blocks need
/// goes before both.
package struct LuaLibrary: Sendable {
    /// The library of scripts that include nothing but `clock`. A module adds its own files to it.
    package static let standard = LuaLibrary(includes: ["clock": PackageResources.clock_lua])

    private static let includePrefix = Array("-- include: ".utf8)
    private static let commentPrefix = Array("--".utf8)
    private static let newline = UInt8(ascii: "\n")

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
        var source: [UInt8] = []
        var included: Set<String> = []
        append(file, to: &source, included: &included)
        return RedisScript(String(decoding: source, as: UTF8.self))
    }

    /// This works on bytes, because every command that uses Redis assembles dozens of scripts when it starts.
    private func append(_ file: [UInt8], to source: inout [UInt8], included: inout Set<String>) {
        for line in file.split(separator: Self.newline) {
            let code = line.drop { $0 == UInt8(ascii: " ") }
            if code.starts(with: Self.includePrefix) {
                let name = String(decoding: code.dropFirst(Self.includePrefix.count), as: UTF8.self)
                guard let part = includes[name] else { preconditionFailure("the Lua library has no file \(name).lua") }
                if included.insert(name).inserted {
                    append(part, to: &source, included: &included)
                }
            } else if !code.starts(with: Self.commentPrefix) {
                source += line
                source.append(Self.newline)
            }
        }
    }
}
