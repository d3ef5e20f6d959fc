@_exported public import ChardClient
