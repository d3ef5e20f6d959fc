"""Writes and reads collections with each store's own Python client. It runs in .run/stores-venv.

Each line of its input is a JSON list of a function's name and arguments. It replies with one line of JSON.
"""
import functools
import json
import random
import sys
import urllib.parse
import uuid

TEXTS = ["\u00e9", "e\u0301", "", 'a "b" \\ \n', "😀", "12"]


def scalar(rng):
    return rng.choice([
        rng.choice(TEXTS), rng.random() < 0.5, rng.randint(-2**63, 2**63 - 1), 1.0, rng.random(),
        rng.uniform(-1, 1) * 10.0 ** rng.randint(-30, 30)])


def vector(rng):
    return [rng.uniform(-9, 9) for _ in range(3)]


@functools.cache
def chroma(url):
    import chromadb

    parts = urllib.parse.urlsplit(url)
    _, tenant, database = parts.path.split("/")
    return chromadb.HttpClient(parts.hostname, parts.port, tenant=tenant, database=database,
                               settings=chromadb.Settings(anonymized_telemetry=False))


def write_chroma(url, seed):
    from chromadb import IntInvertedIndexConfig, Schema

    rng = random.Random(seed)
    collections = {
        "empty": {"metadata": {"owner": "archive"}},
        "legacy": {"metadata": {"hnsw:space": "cosine", "hnsw:M": 24, "weight": rng.random()}},
        "tuned": {"configuration": {"hnsw": {"space": "ip", "ef_search": rng.randint(20, 90)}}},
        "spread-schema": {"schema": Schema().delete_index(IntInvertedIndexConfig(), "unindexed")},
    }
    for name, settings in collections.items():
        collection = chroma(url).create_collection(name, **settings)
        if name == "empty":
            continue
        ids = ["\u00e9", "e\u0301", *map(str, range(130 if name == "tuned" else rng.randint(3, 20)))]
        collection.add(
            ids=ids, embeddings=[vector(rng) for _ in ids],
            documents=[rng.choice([*TEXTS, None]) for _ in ids], uris=[f"photos/{id}.jpg" for id in ids],
            metadatas=[rng.choice([None, *3 * [{
                "\u00e9": scalar(rng), "e\u0301": scalar(rng), "readers": rng.sample(TEXTS, 2),
                "scores": [rng.random(), 2.0], "unindexed": rng.randint(0, 9)}]]) for _ in ids])


def read_chroma(url):
    found = {}
    for collection in chroma(url).list_collections():
        schema = collection.schema.serialize_to_json()
        # Chroma lists the default indexes of each key that it has seen.
        schema["keys"] = {key: types for key, types in schema["keys"].items() if key[0] == "#" or key == "unindexed"}
        schema["keys"].get("unindexed", {}).pop("string", None)
        if collection.name != "spread-schema":
            schema["keys"].pop("unindexed", None)
        got = collection.get(include=["embeddings", "documents", "metadatas", "uris"])
        records = {
            id: {"vector": [float(x) for x in got["embeddings"][row]],
                 **{column: got[column][row] for column in ("documents", "metadatas", "uris")}}
            for row, id in enumerate(got["ids"])}
        settings = {"metadata": collection.metadata, "configuration": collection.configuration_json, "schema": schema}
        found[collection.name] = {"settings": settings, "records": records}
    return found


@functools.cache
def qdrant(url):
    from qdrant_client import QdrantClient

    return QdrantClient(url.replace("qdrant://", "http://"), check_compatibility=False)


def write_qdrant(url, seed):
    from qdrant_client import models

    rng = random.Random(seed)
    client = qdrant(url)

    def space(distance, **more):
        return models.VectorParams(size=3, distance=distance, **more)

    def several():
        sparse = models.SparseVector(indices=sorted(rng.sample(range(2**32), 3)), values=vector(rng))
        vectors = {"text": vector(rng), "tokens": [vector(rng), vector(rng)], "words": sparse}
        return dict(rng.sample(sorted(vectors.items()), rng.randint(0, 3)))

    tokens = space("Dot", multivector_config=models.MultiVectorConfig(comparator="max_sim"))
    client.create_collection("empty", space("Manhattan"), metadata={"owner": "archive"})
    client.create_collection("legacy", space("Cosine"), hnsw_config=models.HnswConfigDiff(m=rng.randint(20, 40)))
    client.create_collection("spread-named", {"text": space("Euclid", datatype="float16"), "tokens": tokens},
                             sparse_vectors_config={"words": models.SparseVectorParams(modifier="idf")})
    client.create_payload_index("legacy", "year", "integer")
    client.create_payload_index("spread-named", "title", models.TextIndexParams(type="text", lowercase=False))
    client.update_collection_aliases([models.CreateAliasOperation(
        create_alias=models.CreateAlias(collection_name="legacy", alias_name="current"))])
    for name, make in (("legacy", lambda: vector(rng)), ("spread-named", several)):
        ids = [0, 2**64 - 1, *(rng.choice([rng.getrandbits(63), str(uuid.UUID(int=rng.getrandbits(128)))])
                               for _ in range(rng.randint(8, 16)))]
        client.upsert(name, [models.PointStruct(id=id, vector=make(), payload=None if id == 0 else {
            "\u00e9": scalar(rng), "e\u0301": scalar(rng), "id": rng.choice(["same", 7]), "none": None,
            "nested": {"list": [scalar(rng), {"large": 2**64 - 1}], "empty": {}}}) for id in ids])


def read_qdrant(url):
    client = qdrant(url)
    found = {}
    aliases = client.get_aliases().aliases
    for name in (collection.name for collection in client.get_collections().collections):
        settings = client.get_collection(name).model_dump(mode="json", include={"config", "payload_schema"})
        settings["aliases"] = [alias.alias_name for alias in aliases if alias.collection_name == name]
        points, _ = client.scroll(name, limit=1000, with_vectors=True)
        found[name] = {"settings": settings, "records": {repr(point.id): point.model_dump() for point in points}}
    return found


if __name__ == "__main__":
    for line in sys.stdin:
        function, *arguments = json.loads(line)
        print(json.dumps(globals()[function](*arguments)), flush=True)
