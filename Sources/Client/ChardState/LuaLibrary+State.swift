import ChardRedis

extension LuaLibrary {
    /// The files that the scripts of documents, weights and metrics include.
    static let state = LuaLibrary.standard.adding([
        "document_header": PackageResources.document_header_lua,
        "document_writing": PackageResources.document_writing_lua,
        "state_announcement": PackageResources.state_announcement_lua,
        "state_commit": PackageResources.state_commit_lua,
        "state_log": PackageResources.state_log_lua,
        "state_replies": PackageResources.state_replies_lua,
        "state_versions": PackageResources.state_versions_lua,
    ])
}
