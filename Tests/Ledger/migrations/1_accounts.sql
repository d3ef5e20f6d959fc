CREATE TABLE accounts (
    tenant_id int,
    id int,
    balance bigint NOT NULL CHECK (balance >= 0),
    PRIMARY KEY (tenant_id, id)
);
