import ChardMonitorModel
import Foundation
import Mustache

/// The templates of monitor/pages/, read once.
struct Templates: Sendable {
    private let library: MustacheLibrary

    init(_ assets: WebAssets) async throws {
        var library = MustacheLibrary()
        for (name, source) in try Self.sources(in: assets.pages) {
            do {
                try library.register(TemplateEscaping.pragma + TemplateSource.joined(source), named: name)
            } catch let error as MustacheTemplate.ParserError {
                throw MonitorError("cannot start the monitor: \(assets.pages)/\(name).html is invalid: \(error.error)")
            }
        }
        self.library = library
    }

    /// The text of each template, by its name.
    static func sources(in folder: String) throws -> [String: String] {
        var sources: [String: String] = [:]
        for file in try FileManager.default.contentsOfDirectory(atPath: folder) where file.hasSuffix(".html") {
            sources[String(file.dropLast(".html".count))] = try String(
                contentsOfFile: "\(folder)/\(file)",
                encoding: .utf8
            )
        }
        return sources
    }

    /// What the page shows, as it lies in `<main>`.
    func main(_ template: String, _ model: Any, _ surroundings: Surroundings) throws -> String {
        let object = Surrounded(model: TemplateNode(model), surroundings: surroundings)
        guard let text = library.render(object, withTemplate: template) else {
            throw PageError.notFound("there is no template \(template).html in monitor/pages")
        }
        return text
    }

    func whole(_ frame: Frame) -> String { library.render(TemplateNode(frame), withTemplate: "layout") ?? frame.main }

    /// What every template can say beside its model: `{{prefix}}`, `{{csrf}}`, `{{here}}`.
    struct Surroundings: Sendable {
        var prefix: String
        /// For the partial csrf.html, which every form holds.
        var csrf: String
        /// Path and query of the page, below the prefix.
        var here: String
        /// The programs with `-A`, for the commands that a page advises.
        var chard = "chard"
        var celery = "celery -A APP"
    }

    /// A model in its surroundings; what the model names goes before.
    private struct Surrounded: MustacheParent {
        let model: any MustacheParent
        let surroundings: Surroundings

        func child(named name: String) -> Any? {
            if let child = model.child(named: name) { return child }
            switch name {
            case "prefix": return surroundings.prefix
            case "csrf": return surroundings.csrf
            case "here": return surroundings.here
            case "chard": return surroundings.chard
            case "celery": return surroundings.celery
            default: return nil
            }
        }
    }

    /// What stands around every page: see monitor/pages/layout.html.
    struct Frame {
        struct Entry {
            /// Of the group that it begins.
            var heading: String?
            var title: String
            /// A symbol in icons.svg.
            var iconPath: String
            var path: String
            var isCurrent: Bool
            var badge: String?
        }

        var title: String
        var environment: String?
        var prefix: String
        var brokers: [BrokerSelector.Entry]
        var entries: [Entry]
        /// Rendered already.
        var main: String
        /// Where its changes come from; nil: it does not change.
        var live: String?
        var who: String?
        /// By a login that can be ended.
        var canLogOut: Bool
        var isReadOnly: Bool
        var csrf: String
        /// Whose times it tells.
        var zone: String
        /// One line above the page: what the last action said.
        var notice: String?
        var noticeIsError: Bool
        var version: String
    }
}
