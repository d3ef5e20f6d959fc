-- Nothing here is unique but the ID, so a transfer that is applied twice shows as two rows.
CREATE TABLE transfers (
    tenant_id int,
    id bigserial,
    reference text NOT NULL,
    payer int NOT NULL,
    payee int NOT NULL,
    amount bigint NOT NULL,
    PRIMARY KEY (tenant_id, id),
    FOREIGN KEY (tenant_id, payer) REFERENCES accounts,
    FOREIGN KEY (tenant_id, payee) REFERENCES accounts
);
