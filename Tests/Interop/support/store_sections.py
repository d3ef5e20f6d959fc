"""What queues.yaml says of the stores that the tests have."""
import pytest


@pytest.fixture(scope="module")
def sections(services):
    """Two PostgreSQL servers, two Chromas and a model server, for import by the tests."""
    at = services.store
    return {
        "shards": {"partition_width": 10, "servers": {
            "a": {"url": at("postgres1"), "tenants": "0..99999"},
            "b": {"url": at("postgres2"), "tenants": "100000..199999"}}},
        "vectors": {"stores": {"one": {"url": at("chroma1").replace("http", "chroma")},
                               "two": {"url": at("chroma2").replace("http", "chroma")}}},
        "inference": {"instances": [at("models1")], "embedding_model": "all-minilm"},
    }
