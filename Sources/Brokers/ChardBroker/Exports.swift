@_exported public import ChardConfig
