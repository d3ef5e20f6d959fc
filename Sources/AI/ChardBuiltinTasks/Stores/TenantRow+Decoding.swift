import CeleryWorker
import ChardTenantStore

extension TenantRow {
    /// Decodes the row's JSON.
    ///
    /// - Throws: A Python `ValueError` that names the row.
    package func decoded<Value: Decodable>(as type: Value.Type) throws(ExceptionRecord) -> Value {
        do {
            return try CeleryDecoder(limits: DecodingLimits().exact).decode(type, json: Array(data.utf8))
        } catch {
            let advice = error is CeleryCodingError ? "; select the rows of this type with `containing`" : ""
            throw .valueError("cannot read row \(id) of tenant \(tenantID) as \(type): \(error)\(advice)")
        }
    }
}
