import ChardMonitorModel

/// The part of a run that the query of its page asks for.
struct RunView: Sendable {
    enum Filter: String, Sendable, CaseIterable {
        case failed, unfinished, slowest
    }

    /// The key of the step whose input and result are shown.
    var step: String?
    /// The key of the step whose children are listed.
    var parent: String?
    var filter: Filter?
    var page = 1

    init() {}

    init(_ request: PageRequest) {
        step = request.value("step")
        parent = request.value("of")
        filter = request.value("show").flatMap(Filter.init)
        page = max(1, request.value("page").flatMap { Int($0) } ?? 1)
    }

    /// The query of this view after a change.
    func query(_ change: (inout RunView) -> Void) -> String {
        var view = self
        change(&view)
        let all = [
            ("of", view.parent),
            ("show", view.filter?.rawValue),
            ("page", view.page > 1 ? "\(view.page)" : nil),
            ("step", view.step),
        ]
        let fields = all.compactMap { key, value in value.map { (key: key, value: $0) } }
        return fields.isEmpty ? "?" : Format.query(fields)
    }
}
