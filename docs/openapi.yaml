# Maintained by hand. test/unit/node/http/openapi.ci.test.ts checks the routes, parameters and headers against the server,
# and provokes every listed status with a real request. test/e2e/openapi lints it, and runs a client generated from it.
openapi: 3.1.0
info:
  title: Quorate
  version: "1"
  license: { name: MIT, identifier: MIT }
  summary: A quorum-replicated key-value store.
  description: |
    Request options are query parameters, and version metadata is in headers. A query parameter or `KV-…` request
    header that is not described here is rejected with 400, never ignored.

    In addition to the statuses listed for each operation, a path returns 405 `method-not-allowed` with an `Allow`
    header for other methods, and an unknown path returns 404 `route-not-found`. The supplied nginx configuration adds
    502 `gateway-unavailable` and 504 `gateway-timeout` in the same format. It forwards only the data paths, not those
    that administer the cluster.

    The headers in `x-headers-anywhere` are accepted on every request except a batch, so a client can always send
    them. They have no effect on operations that do not list them.

    Responses with a body have the headers in `x-headers-of-bodies`, which stop a browser from running scripts in a
    stored value. With `--cors-origins`, a node also handles CORS requests from those origins.

    An error is a problem document (RFC 9457). `outcome` says whether a failed write may still become visible, `retry`
    says whether and how to retry, and `type` is the path that explains the error code. HEAD returns the same as GET,
    without the body.

    Later releases may add headers, fields and error codes. Ignore unknown headers and fields, and handle an unknown
    code by its status, `outcome` and `retry`.
x-headers-anywhere: [KV-Write-Id, KV-Attempt, KV-Context, KV-Session, KV-After]
x-headers-of-bodies:
  X-Content-Type-Options: nosniff
  Content-Security-Policy: "sandbox; default-src 'none'"
  Cross-Origin-Resource-Policy: same-origin
servers:
  - url: http://127.0.0.1:7080
# Credentials are required only with users or --tls-clients verified.
security:
  - {}
  # Before the token: a client that has one credential for all schemes, as hey-api's does, sends it with the last.
  - password: []
  - token: []
  - certificate: []
tags:
  - { name: keys, description: Read and write keys. }
  - { name: buckets, description: Named sets of keys that share a mode and replication settings. }
  - { name: members, description: "Cluster membership, rebalancing and upgrades." }
  - { name: users, description: The users that the cluster stores. Only for operators. }
  - { name: mirrors, description: Asynchronous replication of a bucket between two clusters. }
  - { name: errors, description: Descriptions of error codes. }
  - { name: operators, description: "Status, health checks and metrics." }
paths:
  /v1/kv/{bucket}/:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: listKeys
      tags: [keys]
      summary: List a page of a bucket's keys, in byte order
      description: |
        A listing needs a parameter other than `r` and `timeout`, such as `limit` or an empty `prefix`. Without one, it
        is refused as a read of the empty key.

        A complete listing returns exactly once each key that had a value throughout, and no key whose delete was
        acknowledged before the listing began. Keys that are written or deleted during the listing may or may not
        appear. A page can have fewer keys than `limit`, or none, and still have a cursor.

        With `values`, each key comes with the value or siblings that a read would return, and keys that no longer
        have a value are omitted. The values in one page total at most 4 MiB, unless a single key has more.

        With `count`, a page has the number of its keys instead of the keys. Add up the pages until `cursor` is null.
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/Delimiter"
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Reverse"
        - $ref: "#/components/parameters/Segment"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Values"
        - $ref: "#/components/parameters/Metadata"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Count"
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200": { $ref: "#/components/responses/Keys" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headKeys
      tags: [keys]
      summary: Same as GET, without the body
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/Delimiter"
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Reverse"
        - $ref: "#/components/parameters/Segment"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Values"
        - $ref: "#/components/parameters/Metadata"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Count"
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200": { $ref: "#/components/responses/Keys" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/kv/{bucket}/{key}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/Key"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getKey
      tags: [keys]
      summary: Read a key (percent-encoded)
      description: |
        If the key has concurrent versions (mode `siblings`), the response lists all of them with status 300, or with
        200 if `Accept` includes `application/vnd.kv.siblings+json`. With `explain`, the response describes the key's
        replicas instead, and `timeout` is the only other parameter allowed.
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Explain"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfModifiedSince"
      responses:
        "200": { $ref: "#/components/responses/Value" }
        "300": { $ref: "#/components/responses/Siblings" }
        "304": { $ref: "#/components/responses/NotModified" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headKey
      tags: [keys]
      summary: Read a key's headers without its value; a tombstone returns 404 with KV-Deleted
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Explain"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfModifiedSince"
      responses:
        "200": { $ref: "#/components/responses/Value" }
        "300": { $ref: "#/components/responses/Siblings" }
        "304": { $ref: "#/components/responses/NotModified" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    put:
      operationId: putKey
      tags: [keys]
      summary: Write a key (percent-encoded)
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
        - $ref: "#/components/parameters/RestoreStart"
        - $ref: "#/components/parameters/PutTtl"
        - $ref: "#/components/parameters/WaitForTurn"
        - $ref: "#/components/parameters/Lease"
        - $ref: "#/components/parameters/KeepTtl"
        - $ref: "#/components/parameters/ExpiresBy"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/Context"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        description: |
          The value: any bytes, up to the bucket's `valueBytesMax`. `Content-Type` and `Content-Encoding` (printable
          ASCII, at most 255 characters) are stored with the value and returned by reads.
        content:
          application/octet-stream:
            schema: { type: string, format: binary }
          "*/*":
            schema: { type: string, format: binary }
      responses:
        "204": { $ref: "#/components/responses/Written" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "428": { $ref: "#/components/responses/Problem428" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
    delete:
      operationId: deleteKey
      tags: [keys]
      summary: Delete a key; writes a tombstone even if the key is absent
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
        - $ref: "#/components/parameters/RestoreStart"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/Context"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
      responses:
        "204": { $ref: "#/components/responses/Written" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "428": { $ref: "#/components/responses/Problem428" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
    patch:
      operationId: touchKey
      tags: [keys]
      summary: Renew or remove a key's TTL without sending the value
      description: |
        Mode `strong` only. Writes a new version with the same content, and so with a new ETag. Returns 404 if the key
        has no value: a touch never creates one. The request has no body.
      parameters:
        - $ref: "#/components/parameters/TouchTtl"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
      responses:
        "204": { $ref: "#/components/responses/Written" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
    post:
      operationId: incrementKey
      tags: [keys]
      summary: Atomically add to a counter
      description: |
        Mode `strong` only. A counter is a decimal integer stored as text, and an absent key counts as 0. `ttl` applies
        only if the increment creates the counter. The request has no body. A retry with the same write id counts once.
        Send `KV-Attempt` with every write id, also on the first attempt.
      parameters:
        - $ref: "#/components/parameters/Increment"
        - $ref: "#/components/parameters/Min"
        - $ref: "#/components/parameters/Max"
        - $ref: "#/components/parameters/Ttl"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/After"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
      responses:
        "200": { $ref: "#/components/responses/Counted" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
  /v1/kv64/{bucket}/{key}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/Key64"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getKey64
      tags: [keys]
      summary: Read a key (base64url)
      description: |
        If the key has concurrent versions (mode `siblings`), the response lists all of them with status 300, or with
        200 if `Accept` includes `application/vnd.kv.siblings+json`. With `explain`, the response describes the key's
        replicas instead, and `timeout` is the only other parameter allowed.
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Explain"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfModifiedSince"
      responses:
        "200": { $ref: "#/components/responses/Value" }
        "300": { $ref: "#/components/responses/Siblings" }
        "304": { $ref: "#/components/responses/NotModified" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headKey64
      tags: [keys]
      summary: Read a key's headers without its value; a tombstone returns 404 with KV-Deleted
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Explain"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfModifiedSince"
      responses:
        "200": { $ref: "#/components/responses/Value" }
        "300": { $ref: "#/components/responses/Siblings" }
        "304": { $ref: "#/components/responses/NotModified" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    put:
      operationId: putKey64
      tags: [keys]
      summary: Write a key (base64url)
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
        - $ref: "#/components/parameters/RestoreStart"
        - $ref: "#/components/parameters/PutTtl"
        - $ref: "#/components/parameters/WaitForTurn"
        - $ref: "#/components/parameters/Lease"
        - $ref: "#/components/parameters/KeepTtl"
        - $ref: "#/components/parameters/ExpiresBy"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/Context"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        description: |
          The value: any bytes, up to the bucket's `valueBytesMax`. `Content-Type` and `Content-Encoding` (printable
          ASCII, at most 255 characters) are stored with the value and returned by reads.
        content:
          application/octet-stream:
            schema: { type: string, format: binary }
          "*/*":
            schema: { type: string, format: binary }
      responses:
        "204": { $ref: "#/components/responses/Written" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "428": { $ref: "#/components/responses/Problem428" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
    delete:
      operationId: deleteKey64
      tags: [keys]
      summary: Delete a key; writes a tombstone even if the key is absent
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
        - $ref: "#/components/parameters/RestoreStart"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/Context"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
      responses:
        "204": { $ref: "#/components/responses/Written" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "428": { $ref: "#/components/responses/Problem428" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
    patch:
      operationId: touchKey64
      tags: [keys]
      summary: Renew or remove a key's TTL without sending the value
      description: |
        Mode `strong` only. Writes a new version with the same content, and so with a new ETag. Returns 404 if the key
        has no value: a touch never creates one. The request has no body.
      parameters:
        - $ref: "#/components/parameters/TouchTtl"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
      responses:
        "204": { $ref: "#/components/responses/Written" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
    post:
      operationId: incrementKey64
      tags: [keys]
      summary: Atomically add to a counter
      description: |
        Mode `strong` only. A counter is a decimal integer stored as text, and an absent key counts as 0. `ttl` applies
        only if the increment creates the counter. The request has no body. A retry with the same write id counts once.
        Send `KV-Attempt` with every write id, also on the first attempt.
      parameters:
        - $ref: "#/components/parameters/Increment"
        - $ref: "#/components/parameters/Min"
        - $ref: "#/components/parameters/Max"
        - $ref: "#/components/parameters/Ttl"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/After"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
      responses:
        "200": { $ref: "#/components/responses/Counted" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
  /v1/batch:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    post:
      operationId: batch
      tags: [keys]
      summary: Run reads and writes, in order on each key; not a transaction
      description: |
        A batch has at most 256 operations and 4 MiB. Results are in the order of the operations. Each has the status
        and metadata that the operation would have had as a single request.

        The operations on one key take effect in their order. If one fails with another code than `condition-unmet`,
        `counter-limit` or `key-not-found`, the later ones on its key get `operation-skipped`.

        With `KV-Write-Id`, a write without a `writeId` gets the id `ID:POSITION`, counted from 0. An id above 60
        characters is replaced by the first 16 hexadecimal digits of its SHA-256. `KV-Attempt: 1` then applies only to
        these writes, and a higher number to all. If every valid operation fails with 503 (a read: or 504), and no
        first attempt of a write may have been applied, the response is one 503 instead of 207.
      parameters:
        - name: ordered
          in: query
          description: With `false`, the operations on one key run concurrently, and none is skipped.
          schema: { type: boolean, default: true }
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Batch" }
      responses:
        "207": { $ref: "#/components/responses/BatchResults" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/transaction:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    post:
      operationId: transact
      tags: [keys]
      summary: Check and write up to 100 keys of `strong` buckets, all or nothing
      description: |
        Each key may appear once, and the values may have 1 MiB in total. A transaction commits at most once per write
        id. If a check or an increment fails, nothing is written, and the problem names the operation in `index`,
        `bucket` and `key` or `key64`. Its outcome `not-applied` then covers all attempts. Use a new write id for the
        next transaction.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Transaction" }
      responses:
        "200": { $ref: "#/components/responses/Committed" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "412": { $ref: "#/components/responses/Problem412" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "422": { $ref: "#/components/responses/Problem422" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
        "507": { $ref: "#/components/responses/Problem507" }
  /v1/transaction/read:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    post:
      operationId: readAtomically
      tags: [keys]
      summary: Read up to 100 keys of `strong` buckets at one moment
      description: |
        Each key may appear once. The results are in the order of the keys, and each is like that of a `get` in a
        batch. The request needs only read access and is always safe to retry. `KV-Write-Id` and `KV-Attempt` have no
        effect.
      parameters:
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/AtomicRead" }
      responses:
        "200": { $ref: "#/components/responses/AtomicReadResults" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/changes/{bucket}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getChanges
      tags: [keys]
      summary: Read a bucket's change feed from a cursor
      description: |
        Requires the bucket property `changes` to be `on`. Each changed key appears at least once after its last
        change, in its current state; this includes deletes and expiries. Changes to different keys are not ordered,
        and of several changes in quick succession only the last may appear. A cursor is valid at every node.

        While some partitions have no quorum, a long poll with a cursor gets the changes of the others, marked
        `partial`. It returns when that begins or ends. A request without `wait` fails instead, unless it has
        `Prefer: partial`. A stream that stays partial for 15 seconds ends, so that the client can try another node.

        With `Accept: text/event-stream`, the response is an endless stream of server-sent events, and `limit`, `wait`
        and `timeout` are not allowed. The data of each event is one item of `changes`. A `current` event means that
        the subscriber has caught up, a `partial` event that some partitions are missing until the next `current`, and
        a `problem` event says why the stream ends. A temporary failure is sent as a `problem` event with status 200
        even at the start, because any other status closes an `EventSource` permanently.
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Values"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/LastEventId"
        - $ref: "#/components/parameters/PreferPartial"
      responses:
        "200": { $ref: "#/components/responses/Changes" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headChanges
      tags: [keys]
      summary: Same as GET, without the body
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Values"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/LastEventId"
        - $ref: "#/components/parameters/PreferPartial"
      responses:
        "200": { $ref: "#/components/responses/Changes" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/history/{bucket}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/HistoryKey"
      - $ref: "#/components/parameters/Prefix"
      - $ref: "#/components/parameters/Cursor"
      - $ref: "#/components/parameters/Timeout"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getHistory
      tags: [keys]
      summary: List the versions of a key, or of all keys with a prefix
      description: |
        Requires the bucket property `historySeconds`, and exactly one of `key` and `prefix`. Deletes and current
        versions are included. A key's versions are adjacent and newest first, and may span pages. With `since`, the
        keys are in no particular order. A page can be empty and still have a cursor.
      parameters:
        - $ref: "#/components/parameters/SinceMoment"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Values"
      responses:
        "200": { $ref: "#/components/responses/History" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headHistory
      tags: [keys]
      summary: Same as GET, without the body
      parameters:
        - $ref: "#/components/parameters/SinceMoment"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Values"
      responses:
        "200": { $ref: "#/components/responses/History" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    delete:
      operationId: purgeHistory
      tags: [keys]
      summary: Permanently erase the earlier versions of keys
      description: |
        For operators. Takes exactly one of `key`, a `prefix` that is not empty, and `all`. Current values stay. Repeat
        the request with the response's `cursor` until that is null.
      parameters:
        - $ref: "#/components/parameters/All"
      responses:
        "200": { $ref: "#/components/responses/Purged" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/buckets:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: listBuckets
      tags: [buckets]
      summary: List buckets
      responses:
        "200": { $ref: "#/components/responses/Buckets" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headBuckets
      tags: [buckets]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Buckets" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/buckets/{bucket}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: getBucket
      tags: [buckets]
      summary: Get a bucket's properties
      responses:
        "200": { $ref: "#/components/responses/Bucket" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headBucket
      tags: [buckets]
      summary: Check whether a bucket exists
      responses:
        "200": { $ref: "#/components/responses/Bucket" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    put:
      operationId: putBucket
      tags: [buckets]
      summary: Create a bucket or change some of its properties
      parameters:
        - $ref: "#/components/parameters/BucketIfMatch"
        - $ref: "#/components/parameters/BucketIfNoneMatch"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        description: |
          Optional. An omitted property gets its default in a new bucket, and is unchanged in an existing one.
        content:
          application/json:
            schema: { $ref: "#/components/schemas/BucketProperties" }
      responses:
        "200": { $ref: "#/components/responses/Bucket" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    delete:
      operationId: deleteBucket
      tags: [buckets]
      summary: Remove a bucket; its name can be reused once its data is deleted from all disks
      description: Fails with 409 `users-refused` while the bucket is in a user's list of buckets.
      responses:
        "204": { $ref: "#/components/responses/Removed" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/members:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: listMembers
      tags: [members]
      summary: List members and show whether a rebalance is in progress
      responses:
        "200": { $ref: "#/components/responses/Members" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headMembers
      tags: [members]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Members" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/members/{id}:
    parameters:
      - $ref: "#/components/parameters/Member"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    put:
      operationId: addMember
      tags: [members]
      summary: Start adding a member, or cancel its decommission
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/NewMember" }
      responses:
        "200": { $ref: "#/components/responses/Members" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    delete:
      operationId: removeMember
      tags: [members]
      summary: Start removing a member, or cancel its join
      parameters:
        - $ref: "#/components/parameters/Dead"
        - $ref: "#/components/parameters/AcceptDataLoss"
      responses:
        "200": { $ref: "#/components/responses/Members" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/plan:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: getPlan
      tags: [members]
      summary: Get the rebalance in progress
      responses:
        "200": { $ref: "#/components/responses/Plan" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headPlan
      tags: [members]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Plan" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    post:
      operationId: makePlan
      tags: [members]
      summary: Start or preview a rebalance
      description: |
        One plan can add, decommission and remove members, change their zones and weights, and change the N of
        buckets. It is merged into any rebalance in progress. The request is idempotent.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/NewPlan" }
      responses:
        "200": { $ref: "#/components/responses/Plan" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    delete:
      operationId: cancelPlan
      tags: [members]
      summary: Cancel the rebalance in progress
      description: |
        The previous replicas keep all keys until a rebalance completes. Does nothing if none is in progress.
      responses:
        "200": { $ref: "#/components/responses/Plan" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/plan/limit:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: getTransferLimit
      tags: [members]
      summary: Get the rate limit for rebalances and resyncs
      responses:
        "200": { $ref: "#/components/responses/TransferLimit" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headTransferLimit
      tags: [members]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/TransferLimit" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    put:
      operationId: setTransferLimit
      tags: [members]
      summary: Set the rate limit for rebalances and resyncs
      description: |
        The limit also applies to copies in progress, and survives restarts. Requires the role `operator`.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/TransferLimit" }
      responses:
        "200": { $ref: "#/components/responses/TransferLimit" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/users:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: listUsers
      tags: [users]
      summary: List the users
      responses:
        "200": { $ref: "#/components/responses/UserList" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headUsers
      tags: [users]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/UserList" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    put:
      operationId: replaceUsers
      tags: [users]
      summary: Replace all users
      description: |
        Send the edited body of `/v1/users/export`. If the users have changed since its `revision`, the error is
        `users-changed`. Idempotent.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/StoredUsers" }
      responses:
        "200": { $ref: "#/components/responses/UserList" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/users/export:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: exportUsers
      tags: [users]
      summary: Get the users with the hashes of their tokens
      responses:
        "200": { $ref: "#/components/responses/StoredUsers" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headUsersExport
      tags: [users]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/StoredUsers" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/user/{name}:
    parameters:
      - name: name
        in: path
        required: true
        schema: { type: string, minLength: 1, maxLength: 64 }
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: exportUser
      tags: [users]
      summary: Get one user with the hash of its token
      responses:
        "200": { $ref: "#/components/responses/StoredUser" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headUser
      tags: [users]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/StoredUser" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    put:
      operationId: replaceUser
      tags: [users]
      summary: Add, change or remove one user
      description: |
        Send the edited body of the GET. If this user may have changed since its `revision`, the error is
        `users-changed`: read it again. Changes of other users do not conflict. Idempotent.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/StoredUser" }
      responses:
        "200": { $ref: "#/components/responses/UserReplaced" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/upgrade/{release}:
    parameters:
      - $ref: "#/components/parameters/Release"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    put:
      operationId: finaliseUpgrade
      tags: [members]
      summary: Finalise an upgrade, after which no member can roll back
      description: All members must run the release. `GET /v1/cluster` shows the progress of the upgrade.
      responses:
        "200": { $ref: "#/components/responses/Upgrade" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/dev/{node}:
    parameters:
      - $ref: "#/components/parameters/DevNode"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    post:
      operationId: actOnDevNode
      tags: [operators]
      summary: Kill, pause, resume or start a node that `kv dev` runs
      description: |
        Only nodes started by `kv dev` have this path; other nodes return 404. Any of them can act on any other, or on
        itself. `kill-worker` kills one worker, and must be sent to the node itself. Requires the role `operator`.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/DevAction" }
      responses:
        "204": { $ref: "#/components/responses/DevDone" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/dev-network:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    post:
      operationId: changeDevNetwork
      tags: [operators]
      summary: Partition or heal the network between the nodes that `kv dev` runs
      description: |
        Only nodes started by `kv dev` have this path; other nodes return 404. Clients still reach every node. Requires
        the role `operator`.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/DevNetworkChange" }
      responses:
        "200": { $ref: "#/components/responses/DevNetwork" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/errors/{code}:
    parameters:
      - $ref: "#/components/parameters/Code"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getError
      tags: [errors]
      summary: Explain an error code and what to do about it
      responses:
        "200": { $ref: "#/components/responses/Error" }
        "400": { $ref: "#/components/responses/Problem400" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
    head:
      operationId: headError
      tags: [errors]
      summary: Check whether an error code exists
      responses:
        "200": { $ref: "#/components/responses/Error" }
        "400": { $ref: "#/components/responses/Problem400" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
  /v1/cluster:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getCluster
      tags: [operators]
      summary: Get this node's view of the cluster
      responses:
        "200": { $ref: "#/components/responses/Cluster" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headCluster
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Cluster" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/debug/cpu-profile:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getCpuProfile
      tags: [operators]
      summary: Record a CPU profile of this node
      description: |
        Samples the main thread's call stack, for 30 seconds by default. Save the response as a `.cpuprofile` file.
        A node records one profile at a time. Requires the role `operator`.
      parameters:
        - $ref: "#/components/parameters/Seconds"
      responses:
        "200": { $ref: "#/components/responses/CpuProfile" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/debug/heap-profile:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getHeapProfile
      tags: [operators]
      summary: Record a heap sampling profile of this node
      description: |
        Samples allocations, for 30 seconds by default, and returns those that are still in use. Save the response as a
        `.heapprofile` file. A node records one profile at a time. Requires the role `operator`.
      parameters:
        - $ref: "#/components/parameters/Seconds"
      responses:
        "200": { $ref: "#/components/responses/HeapProfile" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/debug/activity:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getActivity
      tags: [operators]
      summary: Measure this node's requests, replica responses and hot keys
      description: |
        Measures for 2 seconds by default. At most 8 measurements run at a time. `kv top` uses this path. Requires the
        role `operator`, because the response names keys.
      parameters:
        - $ref: "#/components/parameters/Seconds"
      responses:
        "200": { $ref: "#/components/responses/Activity" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/debug/state:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getDebugState
      tags: [operators]
      summary: Get this node's options, recent log lines and background jobs
      description: |
        The response has no secrets, keys or values. `kv debug bundle` and `kv debug jobs` use this path. Requires the
        role `operator`.
      responses:
        "200": { $ref: "#/components/responses/DebugState" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/nodes:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getNodes
      tags: [operators]
      summary: Get the status report of every node
      description: |
        This node queries the others and responds within about a second, even without a quorum. The web console polls
        this path.
      responses:
        "200": { $ref: "#/components/responses/Nodes" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headNodes
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Nodes" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/routing/{bucket}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getRouting
      tags: [operators]
      summary: List the partitions for which this node is the best coordinator
      description: For token-aware clients. Needs no quorum, and only the right to read the bucket.
      responses:
        "200": { $ref: "#/components/responses/Routing" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/usage:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: getUsage
      tags: [operators]
      summary: Estimate the keys and bytes of each bucket and member
      description: |
        Needs no quorum, and responds within about 1.5 seconds. Only the buckets that the user may read in full are
        counted. Members count on request, at a limited rate, so the figures can lag behind writes.
      responses:
        "200": { $ref: "#/components/responses/Usage" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headUsage
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Usage" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/repair:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: getRepair
      tags: [operators]
      summary: Show which members are behind, and when each was last verified
      description: Needs no quorum, and responds within about 1.5 seconds.
      responses:
        "200": { $ref: "#/components/responses/Repair" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headRepair
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Repair" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    post:
      operationId: startRepair
      tags: [operators]
      summary: Make every member fetch the writes that it has missed
      description: |
        Requires the role `operator`, and is safe to repeat. The members whose `repair` is not null in the response have
        started. The repair has succeeded if all have started, and GET later shows each of them as `verified` with
        `repair.running` false. It compares Merkle trees, so it does not detect bit rot.
      responses:
        "200": { $ref: "#/components/responses/Repair" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/compaction:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: getCompaction
      tags: [operators]
      summary: Show what the latest compaction has freed, and what holds it back
      description: Requires the role `operator`. Needs no quorum, and responds within about 1.5 seconds.
      responses:
        "200": { $ref: "#/components/responses/Compaction" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headCompaction
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Compaction" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    post:
      operationId: startCompaction
      tags: [operators]
      summary: Make every member collect tombstones and compact its database, as far as is safe
      description: |
        Requires the role `operator`, and is safe to repeat: a request joins a compaction that is still running. The
        members whose `compaction` is not null in the response have started. Poll GET until each is in the phase `done`.
      responses:
        "200": { $ref: "#/components/responses/Compaction" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/pause:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    post:
      operationId: pauseWrites
      tags: [operators]
      summary: Pause writes to strong buckets for a consistent backup, and end the transactions in flight
      description: |
        Requires the role `operator`. Writes wait for at most a second. A repeated request does not extend the pause,
        and starts no new one until as much time has passed again. A member may miss the pause, so a caller must check
        the change feeds, as `kv backup create --consistent` does.
      responses:
        "200":
          description: Every transaction that had locked a key at the time `at` has ended
          headers:
            KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
            Server-Timing: { $ref: "#/components/headers/Server-Timing" }
            traceparent: { $ref: "#/components/headers/traceparent" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json:
              schema:
                type: object
                required: [at, clockErrorMs, buckets]
                additionalProperties: false
                properties:
                  at: { type: string, format: date-time }
                  clockErrorMs:
                    { type: integer, description: How far a member's clock may be behind `at`. }
                  buckets:
                    type: array
                    items: { type: string }
                    description: The strong buckets, except those that a mirror writes.
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    delete:
      operationId: resumeWrites
      tags: [operators]
      summary: End the pause early
      description: Requires the role `operator`.
      responses:
        "204":
          description: The members that responded accept writes again
          headers:
            KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
            Server-Timing: { $ref: "#/components/headers/Server-Timing" }
            traceparent: { $ref: "#/components/headers/traceparent" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/pause/keys:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    post:
      operationId: trackTransactionKeys
      tags: [operators]
      summary: Report the keys that transactions use during a backup
      description: |
        Requires the role `operator`, and pauses nothing. Without `cursor`, it ends the transactions in flight, and the
        members start to log such keys in memory, until a minute after the last request. A key is reported again until
        its transaction has ended. Only a response without keys shows that no more are waiting.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                cursor: { type: string, description: From the previous response. }
            example: {}
      responses:
        "200":
          description: The next keys
          headers:
            KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
            Server-Timing: { $ref: "#/components/headers/Server-Timing" }
            traceparent: { $ref: "#/components/headers/traceparent" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json:
              schema:
                type: object
                required: [cursor, keys, uncovered]
                additionalProperties: false
                properties:
                  cursor: { type: string }
                  keys:
                    type: array
                    items:
                      type: object
                      required: [bucket, key64]
                      properties:
                        bucket: { type: string }
                        key64: { type: string, description: In base64url. }
                  uncovered:
                    type: array
                    items: { type: string }
                    description: The strong buckets of which keys may be missing, because too few replicas have reported.
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /v1/pause/changes:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    post:
      operationId: readInPause
      tags: [operators]
      summary: Pause, read what a backup still lacks, and resume
      description: |
        Requires the role `operator`. With `cursor` and `buckets`, it pauses only transactions, and reads the keys that
        `/v1/pause/keys` would report. With `since`, it pauses as `/v1/pause` does, and reads change feeds until they are idle.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                cursor: { type: string, description: From `/v1/pause/keys` or this route. }
                buckets: { type: array, items: { type: string } }
                since:
                  type: object
                  additionalProperties: { type: string }
                  description: Change feed cursors, by bucket.
            example: { since: {} }
      responses:
        "200":
          description: The changes, and the other fields of the last round
          headers:
            KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
            Server-Timing: { $ref: "#/components/headers/Server-Timing" }
            traceparent: { $ref: "#/components/headers/traceparent" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json:
              schema:
                type: object
                required: [changes]
                additionalProperties: false
                properties:
                  changes:
                    type: array
                    items:
                      { type: object, required: [bucket], properties: { bucket: { type: string } } }
                    description: As in a change feed with values. Later changes of a key replace earlier ones.
                  cursor: { type: string }
                  keys:
                    {
                      type: array,
                      items: { type: object },
                      description: The reported keys that were not read.,
                    }
                  uncovered: { type: array, items: { type: string } }
                  at: { type: string, format: date-time }
                  buckets: { type: array, items: { type: string } }
                  since: { type: object, additionalProperties: { type: string } }
                  busy: { type: string, description: A bucket that kept changing. }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "410": { $ref: "#/components/responses/Problem410" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/mirrors:
    parameters:
      - $ref: "#/components/parameters/MirrorTimeout"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: listMirrors
      tags: [mirrors]
      summary: List the mirrors of the user's buckets
      responses:
        "200": { $ref: "#/components/responses/Mirrors" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headMirrors
      tags: [mirrors]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Mirrors" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    post:
      operationId: changeMirrors
      tags: [mirrors]
      summary: Promote several mirrors together, or list the buckets of another site
      description: Requires the role `operator`. Repeating an action has no further effect.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/SiteAction" }
      responses:
        "200": { $ref: "#/components/responses/SiteResult" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "424": { $ref: "#/components/responses/Problem424" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/mirrors/{bucket}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/MirrorTimeout"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getMirror
      tags: [mirrors]
      summary: Get this site's view of a mirror
      responses:
        "200": { $ref: "#/components/responses/Mirror" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headMirror
      tags: [mirrors]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Mirror" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    post:
      operationId: changeMirror
      tags: [mirrors]
      summary: Add, change, pause, promote or reseed a mirror
      description: Requires the role `operator`. Repeating an action has no further effect.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/MirrorAction" }
      responses:
        "200": { $ref: "#/components/responses/Mirror" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "424": { $ref: "#/components/responses/Problem424" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    delete:
      operationId: removeMirror
      tags: [mirrors]
      summary: Remove this site's half of a mirror
      description: Requires the role `operator`.
      responses:
        "204": { $ref: "#/components/responses/MirrorRemoved" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/mirrors/{bucket}/differences:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/AfterKey"
      - $ref: "#/components/parameters/MirrorTimeout"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: compareMirror
      tags: [mirrors]
      summary: Compare one page of keys with the other site
      description: |
        Requires the role `operator`. Writes that are still being replicated appear as differences. Like `freeze`, the first
        page fails with `mirror-refused` if this site has keys, and the writable peer is not the site that they came from.
      responses:
        "200": { $ref: "#/components/responses/MirrorDifferences" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "424": { $ref: "#/components/responses/Problem424" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/mirrors/{bucket}/recent:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/AfterKey"
      - $ref: "#/components/parameters/SinceTime"
      - $ref: "#/components/parameters/MirrorTimeout"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: listRecentMirrorKeys
      tags: [mirrors]
      summary: List the recently written or deleted keys in one page of a strong bucket
      description: Requires the role `operator`. Only a diverged source contacts its peer. Other modes have no such keys.
      responses:
        "200":
          description: The keys, in byte order
          headers:
            KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
            Server-Timing: { $ref: "#/components/headers/Server-Timing" }
            traceparent: { $ref: "#/components/headers/traceparent" }
            Cache-Control: { $ref: "#/components/headers/Cache-Control" }
          content:
            application/json:
              schema:
                type: object
                required: [keys, next]
                additionalProperties: false
                properties:
                  next: { type: [string, "null"], description: The `after` of the next page. }
                  keys:
                    type: array
                    items:
                      type: object
                      required: [keyBase64, writtenAtMs, writeId, deleted]
                      properties:
                        keyBase64: { type: string }
                        writtenAtMs: { type: integer, format: int64 }
                        writeId: { type: string }
                        deleted: { type: boolean }
                        writes:
                          type: array
                          description: At a diverged source, the key's latest writes.
                          items:
                            type: object
                            required: [id, atPeer]
                            properties:
                              id:
                                { type: string, description: Equal for all keys of a transaction. }
                              atPeer:
                                { type: [boolean, "null"], description: Null if it is unknown. }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "414": { $ref: "#/components/responses/Problem414" }
        "424": { $ref: "#/components/responses/Problem424" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /v1/mirrors/{bucket}/replication:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getMirrorSite
      tags: [mirrors]
      summary: Show whether this site accepts a bucket's writes, for a client with two sites
      description: |
        Requires read access to the bucket, and no quorum. The supplied proxies forward it. A request with the header
        `Quorate-Mirror: BUCKET ID EPOCH`, even a read, gets `bucket-read-only` unless the bucket is writable at this
        site, with this mirror id and at least this epoch. The id `-` requires only that the bucket is writable. Separate
        the conditions of several buckets with a comma and a space.
      responses:
        "200": { $ref: "#/components/responses/MirrorSite" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    post:
      operationId: replicateMirror
      tags: [mirrors]
      summary: Read a mirror's state and records, for the nodes of the other site
      description: Requires read access to the bucket, and changes nothing. The format of both bodies is internal.
      requestBody:
        required: true
        content:
          application/octet-stream: {}
      responses:
        "200": { $ref: "#/components/responses/MirrorReplication" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
        "409": { $ref: "#/components/responses/Problem409" }
        "413": { $ref: "#/components/responses/Problem413" }
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
  /livez:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getLiveness
      tags: [operators]
      summary: "Liveness probe: the process is running"
      responses:
        "200": { $ref: "#/components/responses/Live" }
        "400": { $ref: "#/components/responses/Problem400" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
    head:
      operationId: headLiveness
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Live" }
        "400": { $ref: "#/components/responses/Problem400" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
  /readyz:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getReadiness
      tags: [operators]
      summary: "Readiness probe: clients can use this node"
      responses:
        "200": { $ref: "#/components/responses/Ready" }
        "400": { $ref: "#/components/responses/Problem400" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headReadiness
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Ready" }
        "400": { $ref: "#/components/responses/Problem400" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
  /metrics:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getMetrics
      tags: [operators]
      summary: Get Prometheus metrics
      responses:
        "200": { $ref: "#/components/responses/Metrics" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
    head:
      operationId: headMetrics
      tags: [operators]
      summary: Same as GET, without the body
      responses:
        "200": { $ref: "#/components/responses/Metrics" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
components:
  securitySchemes:
    token: { type: http, scheme: bearer, description: "A user's token, created by `kv user add`." }
    password:
      { type: http, scheme: basic, description: "The token as the password, with any user name." }
    certificate:
      {
        type: mutualTLS,
        description: "With users, the certificate's common name is the user name.",
      }
  parameters:
    Bucket:
      name: bucket
      in: path
      required: true
      schema: { type: string, pattern: "^[a-z0-9][a-z0-9._-]{0,62}$" }
    Key:
      name: key
      in: path
      required: true
      description: |
        The rest of the path, including slashes, percent-decoded to 1 to 1,024 bytes. Use `/v1/kv64` for a key with a
        NUL byte or a path segment `.` or `..`.
      schema: { type: string, minLength: 1 }
    Key64:
      name: key
      in: path
      required: true
      description: The key's bytes as base64url without padding.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]+$" }
    Member:
      name: id
      in: path
      required: true
      description: The member's `--id`.
      schema: { type: string, pattern: "^[a-z0-9][a-z0-9-]{0,30}$" }
    DevNode:
      name: node
      in: path
      required: true
      description: "`n1`, `n2` and so on, as `kv dev` names them."
      schema: { type: string, pattern: "^[a-z0-9][a-z0-9-]{0,30}$" }
    Release:
      name: release
      in: path
      required: true
      description: The release in `upgrade.release` of `GET /v1/cluster`.
      schema: { type: string, pattern: "^\\d+\\.\\d+\\.\\d+" }
    Code:
      name: code
      in: path
      required: true
      description: The `code` of a problem document, or an error code that `kv` prints.
      schema: { type: string, pattern: "^[a-z-]+$" }
    R:
      name: r
      in: query
      description: Number of replicas that must respond. Defaults to the bucket's R. Not allowed in mode `strong`.
      schema: { $ref: "#/components/schemas/Quorum" }
      example: quorum
    W:
      name: w
      in: query
      description: Number of replicas that must acknowledge. Defaults to the bucket's W. Not allowed in mode `strong`.
      schema: { $ref: "#/components/schemas/Quorum" }
      example: quorum
    Timeout:
      name: timeout
      in: query
      description: |
        Timeout in milliseconds. Defaults to the node's `requestTimeoutMs`, and is capped at its
        `requestTimeoutMaxMs`.
      schema: { type: integer, minimum: 1 }
      example: 1500
    Seconds:
      name: seconds
      in: query
      description: |
        How long to record. If the node starts to drain or the caller closes its side of the connection, the recording
        ends early, and the response has what was recorded until then.
      schema: { type: number, minimum: 0.001, maximum: 600 }
      example: 0.1
    Dead:
      name: dead
      in: query
      description: |
        Declares the member permanently dead: the cluster neither waits for it nor copies from it. Rejected with
        `data-at-stake` if acknowledged writes may exist on no other member.
      schema: { type: boolean }
      example: true
    AcceptDataLoss:
      name: acceptDataLoss
      in: query
      description: With `dead=true`, proceed even if acknowledged writes may be lost.
      schema: { type: boolean }
      example: true
    Durability:
      name: durability
      in: query
      description: |
        Whether the write is on disk before it is acknowledged. Defaults to the bucket's setting. Not allowed in mode
        `strong`, which is always `sync`.
      schema: { enum: [sync, async] }
      example: async
    Ttl:
      name: ttl
      in: query
      description: Time to live in seconds, rounded up to a millisecond. Defaults to the bucket's `ttlSeconds`.
      schema: { $ref: "#/components/schemas/Ttl" }
      example: 3600
    PutTtl:
      name: ttl
      in: query
      description: |
        Time to live in seconds, rounded up to a millisecond. Defaults to the bucket's `ttlSeconds`. With `none`, the
        value does not expire.
      schema: { oneOf: [{ $ref: "#/components/schemas/Ttl" }, { const: none }] }
      example: 3600
    TouchTtl:
      name: ttl
      in: query
      required: true
      description: The new time to live in seconds, counted from now. `none` removes the TTL.
      schema: { oneOf: [{ $ref: "#/components/schemas/Ttl" }, { const: none }] }
      example: 3600
    Increment:
      name: increment
      in: query
      required: true
      description: The number to add, which may be negative.
      schema: { $ref: "#/components/schemas/Counter" }
      example: 1
    Min:
      name: min
      in: query
      description: The lowest result to allow. Otherwise the response is 409 `counter-limit`, and nothing changes.
      schema: { $ref: "#/components/schemas/Counter" }
      example: 0
    Max:
      name: max
      in: query
      description: The highest result to allow. Otherwise the response is 409 `counter-limit`, and nothing changes.
      schema: { $ref: "#/components/schemas/Counter" }
      example: 100
    Version:
      name: version
      in: query
      description: Reads one sibling, by its `version` in an earlier response. Mode `siblings` only.
      schema: { $ref: "#/components/schemas/Dot" }
      example: 00112233445566778899aabb-1a2b3c
    Wait:
      name: wait
      in: query
      allowEmptyValue: true
      description: |
        Long poll: respond when there is a change, or when `timeout` expires. A key read with `If-None-Match` waits
        until the key has a different version or no value. Without that header, it waits until the key has any value.
      schema: { enum: ["", "true", "false"] }
      example: ""
    WaitForTurn:
      name: wait
      in: query
      allowEmptyValue: true
      description: |
        With `If-None-Match: *`, in mode `strong`: while the key has a value, wait until it is deleted or expires.
        Waiters are served in order of arrival. When `timeout` expires the response is 412; a request that is sent
        again with the same `KV-Write-Id` keeps its place.
      schema: { enum: ["", "true", "false"] }
      example: ""
    Lease:
      name: lease
      in: query
      allowEmptyValue: true
      description: |
        With a condition and a `ttl`, in mode `strong`: the TTL is an exclusive lease, as a lock needs.
        No wall clock ends it early, and it may start again if its replicas restart while it is held. `wait` implies it.
      schema: { enum: ["", "true", "false"] }
      example: ""
    KeepTtl:
      name: keepTtl
      in: query
      description: In mode `strong`, keeps the key's expiry. `ttl` then applies only to a new key.
      schema: { enum: ["", "true", "false"] }
      example: ""
    ExpiresBy:
      name: expiresBy
      in: query
      description: With `ttl`, the value expires by this time, in Unix milliseconds.
      schema: { type: integer, format: int64, minimum: 100000000000 }
      example: 4102444800000
    RestoreStart:
      name: restoreStart
      in: query
      description: For `kv backup restore`, in mode `lww`. The write loses to those made since this HLC timestamp.
      schema: { type: integer, format: int64 }
      example: 3481600000000000
    Prefix:
      name: prefix
      in: query
      description: Only keys that begin with these bytes, percent-encoded; `+` is a space, `%2B` a plus sign.
      schema: { type: string }
      example: user/
    Delimiter:
      name: delimiter
      in: query
      description: |
        1 to 64 bytes, encoded like `prefix`. Keys that contain them after the prefix are not listed. Instead, `folders`
        has their common start, up to and including the delimiter. Not together with `segment`.
      schema: { type: string, minLength: 1, maxLength: 64 }
      example: /
    From:
      name: from
      in: query
      description: |
        Start the first page at this key, or at the next one after it. Encoded like `prefix`, and must begin with the
        prefix. Not together with `cursor`, `start` or `reverse`.
      schema: { type: string, minLength: 1 }
      example: user/m
    Start:
      name: start
      in: query
      description: |
        Only keys from this one up, inclusive. Encoded like `prefix`, and must begin with the prefix. Repeat it with
        each `cursor`.
      schema: { type: string, minLength: 1 }
      example: user/m
    End:
      name: end
      in: query
      description: Only keys below this one. Otherwise like `start`.
      schema: { type: string, minLength: 1 }
      example: user/t
    Reverse:
      name: reverse
      in: query
      allowEmptyValue: true
      description: List the same keys in descending order. `start` remains the lower bound.
      schema: { enum: ["", "true", "false"] }
      example: ""
    Segment:
      name: segment
      in: query
      description: >-
        `INDEX/COUNT`: list only one of up to 256 disjoint parts of the keys, numbered from 0, for a parallel scan.
      schema: { type: string, pattern: '^\d{1,3}/\d{1,3}$' }
      example: 0/1
    Limit:
      name: limit
      in: query
      description: Maximum number of keys in the page. A folder counts as one key.
      schema: { type: integer, minimum: 1, maximum: 1000, default: 1000 }
      example: 100
    Cursor:
      name: cursor
      in: query
      description: The cursor from the previous page of the same bucket, prefix, delimiter and direction.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]+$" }
      example: AAAA
    AfterKey:
      name: after
      in: query
      description: The `next` of the previous page, a key in unpadded base64url.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]+$" }
      example: aw
    SinceTime:
      name: since
      in: query
      description: A time in Unix milliseconds.
      schema: { type: integer, format: int64, minimum: 0 }
      example: 0
    MirrorTimeout:
      name: timeout
      in: query
      description: Accepted so that a client can always send it. Each step of a mirror request has a fixed time limit instead.
      schema: { type: integer, minimum: 1 }
      example: 1000
    Values:
      name: values
      in: query
      allowEmptyValue: true
      description: Include each key's value or siblings.
      schema: { enum: ["", "true", "false"] }
      example: ""
    Metadata:
      name: metadata
      in: query
      allowEmptyValue: true
      description: Include each value's size, type and expiry, without reading large values. Not together with `values`.
      schema: { enum: ["", "true", "false"] }
      example: ""
    Count:
      name: count
      in: query
      allowEmptyValue: true
      description: Return the number of keys instead of the keys. Not together with `values`, `metadata`, `delimiter` or `limit`.
      schema: { enum: ["", "true", "false"] }
      example: ""
    Since:
      name: since
      in: query
      description: |
        The cursor from an earlier response for the same bucket and prefix, or `now` for future changes only. Without
        `since`, the feed starts with an initial snapshot of all keys.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]+$" }
      example: now
    At:
      name: at
      in: query
      description: |
        Reads the bucket's history at this moment: a time with its zone (RFC 3339), an age such as `10m ago`, or the
        ETag of a version. A get then takes only `timeout`, and a listing also `prefix`, `limit`, `cursor`, `values` and
        `metadata`.
      schema: { type: string }
      example: "10m ago"
    SinceMoment:
      name: since
      in: query
      description: Only versions that were written after this moment, which has the same forms as `at`.
      schema: { type: string }
      example: "10m ago"
    HistoryKey:
      name: key
      in: query
      description: One key, percent-encoded; `+` is a space, `%2B` a plus sign.
      schema: { type: string, minLength: 1 }
      example: user/42
    All:
      name: all
      in: query
      description: Purges the history of the whole bucket.
      schema: { type: boolean }
      example: false
    PreferPartial:
      name: Prefer
      in: header
      description: With `partial`, a request without `wait` accepts a partial response too. Other preferences are ignored.
      schema: { type: string }
      example: partial
    LastEventId:
      name: Last-Event-ID
      in: header
      description: The id of the last event that the client received. Takes precedence over `since`.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]*$" }
    Explain:
      name: explain
      in: query
      allowEmptyValue: true
      description: |
        Empty or `true`, shows what each replica stores for the key (`Explanation`). `placement` shows which members
        are its replicas, without querying them (`Placement`).
      schema: { enum: ["", "true", placement] }
      example: placement
    RequestId:
      name: KV-Request-Id
      in: header
      description: |
        Returned in the response and written to the log. The node generates one if it is missing or malformed.
      schema: { $ref: "#/components/schemas/RequestId" }
      example: request-17
    Traceparent:
      name: traceparent
      in: header
      description: W3C trace context, which the node continues with its `tracestate` if tracing is on. Ignored if malformed.
      schema: { $ref: "#/components/schemas/Traceparent" }
      example: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: |
        Any text that is unique to this write. The node derives the write id from it and the user. The same operations
        are a retry, however they are spelled, and other content for a written key gets 422. A client's `KV-Write-Id`
        takes precedence.
      schema: { type: string }
      example: payment-17
    WriteId:
      name: KV-Write-Id
      in: header
      description: |
        The write id, which is the idempotency key: send the same one with every retry of a write. The node generates
        one if it is missing.
      schema: { $ref: "#/components/schemas/WriteId" }
      example: import-17
    Attempt:
      name: KV-Attempt
      in: header
      description: The attempt number. 2 or more means that an earlier attempt of this write may have reached a node.
      schema: { type: integer, minimum: 1, maximum: 1000 }
      example: 2
    After:
      name: KV-After
      in: header
      description: |
        An ETag of this key that the client received before the first attempt of this increment; the same on every
        attempt. With it, a retry on a hot key can be applied where it would fail with `increment-unknown`.
      schema: { type: string }
      example: '"107tdfeu0hs-170rg8p"'
    Context:
      name: KV-Context
      in: header
      description: The causal context from an earlier response for the same key, or `none` to replace nothing. Mode `siblings` only.
      schema: { $ref: "#/components/schemas/Context" }
      example: bm90LWEtY29udGV4dA
    Session:
      name: KV-Session
      in: header
      description: |
        The session token, for read-your-writes and monotonic reads at any node and with any R. Send `new` first, then
        the token from the latest response, one request at a time. A write supersedes the versions of the key that the
        session has seen. The session does not record listing results. Not supported with `explain`.
      schema: { $ref: "#/components/schemas/Session" }
      example: new
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: ETags, or `*`. The response is 304 if one matches the current version.
      schema: { type: string }
      example: '"none"'
    IfModifiedSince:
      name: If-Modified-Since
      in: header
      description: |
        A `Last-Modified` date. The response is 304 if the version is not newer, and the key has had no other write
        since that second began. `If-None-Match` takes precedence.
      schema: { type: string }
      example: Sun, 06 Nov 1994 08:49:37 GMT
    ContentDigest:
      name: Content-Digest
      in: header
      description: |
        The request is rejected if the body does not match this digest (RFC 9530). `sha-256`, `sha-512`, `sha` and
        `md5` are checked; other algorithms are ignored. `Repr-Digest` and `Content-MD5` are checked too.
      schema: { type: string }
      example: "sha-256=:RK/0qy18MlBSVnWgjwz6lZEWjP/lF5HF9bvEF8FabDg=:"
    WriteIfMatch:
      name: If-Match
      in: header
      description: |
        Compare-and-set: write only if the key's version matches one of these ETags (`*` matches any). The check and
        the write are atomic. Mode `strong` only. `"none"` on its own matches no version: it repairs the key's
        replicas, writes nothing and returns 412.
      schema: { type: string }
      example: '"107tdfeu0hs-170rg8p"'
    WriteIfNoneMatch:
      name: If-None-Match
      in: header
      description: |
        `*`: write only if the key has no value, so that exactly one of several concurrent writers succeeds. With
        ETags: write only if the key's version matches none of them. Mode `strong` only, except `"lease"`, which
        matches any held lock.
      schema: { type: string }
      example: "*"
    BucketIfMatch:
      name: If-Match
      in: header
      description: The bucket must exist.
      schema: { const: "*" }
      example: "*"
    BucketIfNoneMatch:
      name: If-None-Match
      in: header
      description: The bucket must not exist, or must already have exactly these properties.
      schema: { const: "*" }
      example: "*"
  headers:
    Quorate-Peers:
      description: Present while most members do not respond to the node, so that its requests may hang.
      schema: { const: silent }
    KV-Request-Id: { required: true, schema: { $ref: "#/components/schemas/RequestId" } }
    Server-Timing:
      description: |
        Milliseconds spent receiving the request (`body`), waiting for replicas (`quorum`) and overall (`total`).
        Absent if the request could not be parsed.
      schema: { type: string, pattern: "^((body|quorum);dur=\\d+\\.\\d, )*total;dur=\\d+\\.\\d$" }
    traceparent:
      description: Echoed from the request, if it was well-formed.
      schema: { $ref: "#/components/schemas/Traceparent" }
    KV-Write-Id: { required: true, schema: { $ref: "#/components/schemas/WriteId" } }
    KV-Quorum:
      required: true
      description: The replica responses needed and received, and the layout epoch, as a structured field (RFC 9651).
      schema: { type: string, pattern: "^needed=\\d+, acked=\\d+, epoch=\\d+$" }
      example: needed=2, acked=3, epoch=1
    KV-Batch-Concurrency:
      description: How many operations of a batch the node starts at once. A node that omits it runs 16 at a time.
      schema: { type: string, pattern: "^\\d+$" }
    KV-Fencing-Token:
      description: A number below 2^53 that is higher for each later version of the key. Mode `strong` only.
      schema: { type: string, pattern: "^\\d{1,16}$" }
    Idempotent-Replayed:
      description: |
        The response reports the result of an earlier attempt, which may have been a proxy's or a node's own. For a
        batch: at least one of its results does.
      schema: { const: "true" }
    KV-Waited-Ms:
      description: |
        With `wait`: the TTL began no earlier than this many milliseconds after the request arrived. Absent if an
        earlier attempt was applied; the TTL then counts from the first attempt.
      schema: { type: string, pattern: "^\\d+$" }
    KV-Context:
      description: The causal context; send it with the next write of this key. Mode `siblings` only.
      schema: { $ref: "#/components/schemas/Context" }
    KV-Session:
      description: The updated session token, if the request had one. Send it with the next request.
      schema: { $ref: "#/components/schemas/Session" }
    KV-Deleted: { description: The key has a tombstone., schema: { const: "true" } }
    KV-Default-TTL:
      description: In mode `siblings`, the bucket's default TTL in seconds, if it has one.
      schema: { type: integer }
    KV-Expires-At:
      description: When the value expires.
      schema: { $ref: "#/components/schemas/Time" }
    ETag:
      {
        required: true,
        description: A strong ETag.,
        schema: { type: string, pattern: '^"[^"]+"$' },
      }
    Content-Encoding: { description: As stored., schema: { type: string } }
    Vary: { required: true, schema: { const: Accept } }
    Cache-Control: { required: true, schema: { const: no-store } }
    Retry-After: { description: Seconds., schema: { type: integer, minimum: 1 } }
  responses:
    Value:
      description: |
        The value, with its stored content type (`application/octet-stream` if it has none). With `explain`, the
        version headers are absent.
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
        KV-Default-TTL: { $ref: "#/components/headers/KV-Default-TTL" }
        KV-Version:
          description: In mode `siblings`, the `version` that the value would have among siblings.
          schema: { type: string }
        KV-Lease: { description: The value is a held lock., schema: { const: "true" } }
        KV-Expires-At: { $ref: "#/components/headers/KV-Expires-At" }
        Content-Encoding: { $ref: "#/components/headers/Content-Encoding" }
        ETag: { description: A strong ETag., schema: { type: string, pattern: '^"[^"]+"$' } }
        KV-Write-Id: { schema: { $ref: "#/components/schemas/WriteId" } }
        KV-Quorum: { schema: { type: string } }
        Last-Modified: { schema: { type: string } }
        Vary: { schema: { const: Accept } }
        Cache-Control: { required: true, schema: { enum: [no-cache, no-store] } }
      content:
        application/octet-stream:
          schema: { type: string, format: binary }
        "*/*":
          schema: { type: string, format: binary }
        application/json:
          schema:
            anyOf:
              - { $ref: "#/components/schemas/Explanation" }
              - { $ref: "#/components/schemas/Placement" }
              - description: A value that was stored as JSON.
        application/vnd.kv.siblings+json:
          schema: { $ref: "#/components/schemas/Siblings" }
    Siblings:
      description: The key has several concurrent versions
      headers:
        KV-Default-TTL: { $ref: "#/components/headers/KV-Default-TTL" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { required: true, schema: { const: no-cache } }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        ETag: { $ref: "#/components/headers/ETag" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
        KV-Quorum: { $ref: "#/components/headers/KV-Quorum" }
        Vary: { $ref: "#/components/headers/Vary" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Siblings" }
    NotModified:
      description: The client's version is the current one
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { required: true, schema: { const: no-cache } }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        ETag: { $ref: "#/components/headers/ETag" }
        KV-Quorum: { $ref: "#/components/headers/KV-Quorum" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
        KV-Write-Id: { schema: { $ref: "#/components/schemas/WriteId" } }
        Vary: { schema: { const: Accept } }
    Written:
      description: W replicas have acknowledged the write
      headers:
        Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        ETag: { $ref: "#/components/headers/ETag" }
        KV-Write-Id: { $ref: "#/components/headers/KV-Write-Id" }
        KV-Quorum: { $ref: "#/components/headers/KV-Quorum" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
        KV-Fencing-Token: { $ref: "#/components/headers/KV-Fencing-Token" }
        KV-Waited-Ms: { $ref: "#/components/headers/KV-Waited-Ms" }
        KV-Expires-At: { $ref: "#/components/headers/KV-Expires-At" }
        KV-Removed:
          description: After a delete in mode `strong`, whether the key had a value. Absent if that is not known.
          schema: { enum: ["true", "false"] }
    Counted:
      description: The counter immediately after this increment
      headers:
        Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        ETag: { $ref: "#/components/headers/ETag" }
        KV-Write-Id: { $ref: "#/components/headers/KV-Write-Id" }
        KV-Quorum: { $ref: "#/components/headers/KV-Quorum" }
        KV-Expires-At: { $ref: "#/components/headers/KV-Expires-At" }
        KV-Fencing-Token: { $ref: "#/components/headers/KV-Fencing-Token" }
      content:
        text/plain:
          schema: { type: string, pattern: "^-?\\d+$" }
    DevDone:
      description: |
        The action is complete, or the node was already in that state. After `start`, the response is sent when the
        node accepts requests, or after ten seconds.
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
    DevNetwork:
      description: |
        The network after the change. Every running node has applied it, and the members have had up to three seconds to
        reconnect over the restored links.
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/DevNetwork" }
    Removed:
      description: The bucket was removed, by this request or an earlier one
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
    Bucket:
      description: The bucket
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Bucket" }
    BatchResults:
      description: One result per operation
      headers:
        Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
        KV-Batch-Concurrency: { $ref: "#/components/headers/KV-Batch-Concurrency" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/BatchResults" }
    Committed:
      description: The transaction has committed
      headers:
        Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Committed" }
    AtomicReadResults:
      description: One result per key
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/BatchResults" }
    Keys:
      description: A page of keys
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        KV-Quorum: { $ref: "#/components/headers/KV-Quorum" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Keys" }
    History:
      description: A page of versions
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        KV-Quorum: { $ref: "#/components/headers/KV-Quorum" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/History" }
    Purged:
      description: What this request has erased
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Purged" }
    Changes:
      description: A page of changes, and the cursor to resume from
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        X-Accel-Buffering: { schema: { const: "no" } }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Changes" }
        text/event-stream:
          schema: { type: string }
    Buckets:
      description: The buckets
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Buckets" }
    Members:
      description: The members; any rebalance continues in the background
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Members" }
    Plan:
      description: The rebalance in progress, which continues in the background
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Plan" }
    TransferLimit:
      description: The rate limit for rebalances and resyncs
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/TransferLimit" }
    UserList:
      description: The users
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/UserList" }
    StoredUser:
      description: One user with the hash of its token
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/StoredUser" }
    UserReplaced:
      description: The change applies on every node
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/UserReplaced" }
    StoredUsers:
      description: The users with the hashes of their tokens
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/StoredUsers" }
    Upgrade:
      description: The upgrade is finalised
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Upgrade" }
    Error:
      description: The description of the error code
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    Cluster:
      description: The cluster
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Cluster" }
    Nodes:
      description: The nodes
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
        Content-Encoding:
          { description: If `Accept-Encoding` allows it., schema: { enum: [br, gzip] } }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Nodes" }
    CpuProfile:
      description: The CPU profile
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/CpuProfile" }
    HeapProfile:
      description: The heap sampling profile
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/HeapProfile" }
    Activity:
      description: The measurement
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Activity" }
    DebugState:
      description: The node's options, recent log lines and background jobs
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/DebugState" }
    Routing:
      description: The node's partitions
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema:
            type: object
            required: [node, cluster, direct, members, partitionSegments, reads, writes]
            additionalProperties: false
            properties:
              node: { type: string }
              cluster: { description: Equal on the nodes of one cluster., type: string }
              direct:
                description: False on a coordinator-only node, and if the request came through a proxy.
                type: boolean
              members: { type: array, items: { type: string } }
              partitionSegments:
                description: The bucket's property; 0 if keys are placed by all their bytes.
                type: integer
              reads:
                description: The partitions that the node stores.
                type: array
                items: { type: integer }
              writes:
                description: The partitions whose writes it should coordinate.
                type: array
                items: { type: integer }
    Usage:
      description: The estimates
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Usage" }
    Repair:
      description: The state of each member
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Repair" }
    Compaction:
      description: The progress of each member
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Compaction" }
    Mirrors:
      description: The mirrors, sorted by bucket
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Mirrors" }
    SiteResult:
      description: The mirrors of the given buckets, or for `list-peer` the buckets of the other site
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema:
            oneOf:
              - $ref: "#/components/schemas/Mirrors"
              - $ref: "#/components/schemas/PeerBuckets"
    Mirror:
      description: The mirror
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Mirror" }
    MirrorRemoved:
      description: The bucket keeps its keys, and is writable
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
    MirrorDifferences:
      description: The keys whose values differ, in byte order
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/MirrorDifferences" }
    MirrorSite:
      description: This site's half of the mirror
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/MirrorSite" }
    MirrorReplication:
      description: At most 64 MiB
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/octet-stream: {}
    Live:
      description: The process is running
      headers:
        Quorate-Peers: { $ref: "#/components/headers/Quorate-Peers" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Live" }
    Ready:
      description: The node is ready
      headers:
        Quorate-Peers: { $ref: "#/components/headers/Quorate-Peers" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Ready" }
    Metrics:
      description: Prometheus text format
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        text/plain: { schema: { type: string } }
    Problem400:
      description: The request is malformed or invalid for every bucket; nothing was applied
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem400" }
    Problem401:
      description: The node has users, and no token or certificate identifies a user
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        WWW-Authenticate:
          description: The authentication schemes. A request with `Accept-Language`, as from a browser, is not offered Basic.
          schema:
            { enum: ['Bearer realm="quorate"', 'Bearer realm="quorate", Basic realm="quorate"'] }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem401" }
    Problem403:
      description: |
        The user's role or buckets do not allow the request, or the client sent no certificate signed by
        the node's CA (`--tls-clients verified`)
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem403" }
    Problem404:
      description: "There is no such value, bucket, member or route"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { description: Sent when the key has no value., schema: { const: no-cache } }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        KV-Deleted: { $ref: "#/components/headers/KV-Deleted" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem404" }
    Problem408:
      description: The request did not arrive in time; the connection is closed
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem408" }
    Problem409:
      description: The request conflicts with the state of the cluster, bucket or key
      headers:
        Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem409" }
    Problem410:
      description: The cursor is too old; restart the change feed without one
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem410" }
    Problem412:
      description: The write's precondition failed; ETag is the current version, if the key has a value
      headers:
        Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Write-Id: { $ref: "#/components/headers/KV-Write-Id" }
        ETag: { description: A strong ETag., schema: { type: string, pattern: '^"[^"]+"$' } }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem412" }
          example:
            type: /v1/errors/condition-unmet
            title: The write's precondition failed
            status: 412
            detail: the key's current ETag is "107tdfeu0hs-170rg8p"
            instance: n1-1f
            code: condition-unmet
            outcome: not-applied
            retry: "no"
            writeId: order-17
            etag: '"107tdfeu0hs-170rg8p"'
    Problem413:
      description: "The body is too large"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem413" }
    Problem414:
      description: "The URL is too long"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem414" }
    Problem422:
      description: "A write id was reused"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem422" }
    Problem424:
      description: The request to the mirror's other site failed
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem424" }
    Problem428:
      description: "Writes to this bucket need a causal context"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem428" }
    Problem429:
      description: The node is overloaded, or the user has exceeded its rate limit; the request was not started
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem429" }
    Problem431:
      description: The headers are too large; the connection is closed
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem431" }
    Problem500:
      description: An internal error, which is a bug in the node
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem500" }
    Problem503:
      description: The node or its replicas are unavailable; `outcome` says whether a write may still become visible
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem503" }
    Problem504:
      description: The request timed out; `outcome` says whether a write may still become visible
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem504" }
    Problem507:
      description: No replica applied the write, because their disks are full or the bucket has reached its quota
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem507" }
  schemas:
    Quorum:
      description: A number from 1 to N, or `one`, `quorum` or `all`.
      oneOf:
        - { enum: [one, quorum, all] }
        - { type: integer, minimum: 1, maximum: 999 }
    RequestId: { type: string, pattern: "^[A-Za-z0-9._:-]{1,64}$" }
    Traceparent:
      type: string
      pattern: "^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}"
    WriteId: { type: string, pattern: "^[A-Za-z0-9._:-]{1,64}$" }
    Context: { type: string, pattern: "^[A-Za-z0-9_-]+$", maxLength: 8192 }
    Session: { type: string, pattern: "^[A-Za-z0-9_-]+$", maxLength: 1000 }
    Dot:
      description: Identifies one version of a key by its actor and HLC timestamp.
      type: string
      pattern: "^[0-9a-f]{24}-[0-9a-z]{1,11}$"
    Time: { type: string, pattern: "^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d\\.\\d{3}Z$" }
    Mode: { enum: [lww, siblings, strong] }
    ReadRepair: { enum: [blocking, background] }
    Siblings:
      description: All concurrent values, newest first.
      type: array
      minItems: 2
      items:
        type: object
        required: [version, value, writeId, lastModified]
        additionalProperties: false
        properties:
          version: { $ref: "#/components/schemas/Dot" }
          value:
            description: Base64.
            type: [string, "null"]
            pattern: "^[A-Za-z0-9+/]*=*$"
          contentType: { type: string }
          contentEncoding: { type: string }
          writeId: { $ref: "#/components/schemas/WriteId" }
          lastModified: { $ref: "#/components/schemas/Time" }
          expiresAt: { $ref: "#/components/schemas/Time" }
    BucketProperties:
      description: "`kv bucket create --help` describes each property."
      type: object
      properties:
        mode: { $ref: "#/components/schemas/Mode" }
        n: { type: integer, minimum: 1, description: Replicas of each key. }
        r: { type: integer, minimum: 1 }
        w: { type: integer, minimum: 1 }
        durability: { enum: [sync, async] }
        readRepair: { $ref: "#/components/schemas/ReadRepair" }
        ttlSeconds: { type: [integer, "null"], minimum: 1 }
        valueBytesMax: { type: integer, minimum: 0, maximum: 1048576 }
        quotaBytes:
          description: Approximate limit on the bytes of all keys and values. Null removes it; responses omit it if unset.
          type: [integer, "null"]
          format: int64
          minimum: 1
        blindWrites: { enum: [overwrite, sibling, refuse] }
        siblingsMax: { type: integer, minimum: 1 }
        changes: { enum: ["off", "on"] }
        deletesKeptSeconds: { type: integer, minimum: 3600 }
        historySeconds:
          description: How long a replaced version stays in the history. Null turns that off; responses omit it if unset.
          type: [integer, "null"]
          minimum: 60
        partitionSegments:
          description: |
            How many leading segments of a key are its partition key. A listing within one partition key is a single
            quorum range read. Fixed at creation. Responses omit it if the entire key places it.
          type: [integer, "null"]
          minimum: 1
          maximum: 8
    Transition:
      description: |
        Present while a change of `r` or `w` is pending: the `r` and `w` that requests use until it is safe. Earlier
        writes are on `storedW` replicas. Ignored in a request.
      type: object
      required: [r, w, storedW]
      properties:
        r: { type: integer }
        w: { type: integer }
        storedW: { type: integer }
        since: { $ref: "#/components/schemas/DocumentVersion" }
    NamedBucket:
      allOf:
        - $ref: "#/components/schemas/BucketProperties"
        - required: [name, mode, n, r, w, durability, readRepair, ttlSeconds, valueBytesMax]
          properties:
            name: { type: string }
            isNDefault:
              description: "`n` is below 3 only for lack of members, and becomes 3 once there are three. Ignored in a request."
              const: true
    Bucket:
      allOf:
        - $ref: "#/components/schemas/NamedBucket"
        - required: [documentVersion]
          properties:
            documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
            transition: { $ref: "#/components/schemas/Transition" }
      unevaluatedProperties: false
    Ttl: { type: number, format: double, minimum: 0.001, maximum: 316224000 }
    Counter: { type: integer, format: int64, minimum: -9007199254740991, maximum: 9007199254740991 }
    Batch:
      type: object
      required: [operations]
      additionalProperties: false
      properties:
        operations:
          type: array
          maxItems: 256
          items: { $ref: "#/components/schemas/BatchOperation" }
    BatchOperation:
      description: |
        Requires `key` or `key64`; a put also requires `value` or `value64`. The other fields are optional, and mean
        the same as the corresponding parameter or header of a single request.
      type: object
      required: [op]
      additionalProperties: false
      properties:
        op: { enum: [get, put, delete, touch, increment] }
        bucket: { type: string, default: default }
        key: { type: string }
        key64: { description: Unpadded base64url., type: string }
        r: { $ref: "#/components/schemas/Quorum", description: For get. }
        w: { $ref: "#/components/schemas/Quorum", description: For put and delete. }
        durability: { enum: [sync, async], description: For put and delete. }
        ttl:
          description: For put and increment, and required for touch. For put and touch, null means no expiry.
          oneOf: [{ $ref: "#/components/schemas/Ttl" }, { type: "null" }]
        keepTtl: { type: boolean, description: For put. As the parameter of a PUT. }
        expiresBy:
          { type: integer, format: int64, description: For put. As the parameter of a PUT. }
        restoreStart: { type: integer, format: int64 }
        lease: { type: boolean, description: For put. }
        by: { $ref: "#/components/schemas/Counter", description: For increment. Default 1. }
        min: { $ref: "#/components/schemas/Counter", description: For increment. }
        max: { $ref: "#/components/schemas/Counter", description: For increment. }
        after: { type: string, description: For increment. }
        writeId: { $ref: "#/components/schemas/WriteId", description: For writes. }
        attempt: { type: integer, minimum: 1, maximum: 1000, description: For writes. }
        context: { $ref: "#/components/schemas/Context", description: For put and delete. }
        ifMatch: { type: string, description: For writes. }
        ifNoneMatch: { type: string, description: For writes. }
        value: { type: string }
        value64: { description: Base64., type: string }
        contentType: { type: string, description: For put. }
        contentEncoding: { type: string, description: For put. }
    BatchResults:
      type: object
      required: [results]
      additionalProperties: false
      properties:
        results:
          type: array
          items:
            type: object
            required: [status]
            unevaluatedProperties: false
            allOf: [{ $ref: "#/components/schemas/Held" }]
            properties:
              status: { type: integer }
              removed: { description: As the header `KV-Removed`., type: boolean }
              fencingToken:
                { description: As the header `KV-Fencing-Token`., type: integer, format: int64 }
              quorum:
                type: object
                required: [needed, acked, epoch]
                additionalProperties: false
                properties:
                  { needed: { type: integer }, acked: { type: integer }, epoch: { type: integer } }
              error: { $ref: "#/components/schemas/Problem" }
    Transaction:
      type: object
      required: [operations]
      additionalProperties: false
      properties:
        operations:
          type: array
          minItems: 1
          maxItems: 100
          items: { $ref: "#/components/schemas/TransactionOperation" }
    TransactionOperation:
      description: |
        Requires `key` or `key64`. A check also requires `ifMatch` or `ifNoneMatch`, and a put `value` or `value64`.
      type: object
      required: [op]
      additionalProperties: false
      properties:
        op: { enum: [check, put, delete, increment] }
        bucket: { type: string, default: default }
        key: { type: string }
        key64: { description: Unpadded base64url., type: string }
        ifMatch: { type: string, description: As the header `If-Match`. }
        ifNoneMatch: { type: string, description: As the header `If-None-Match`. }
        value: { type: string, description: For put. }
        value64: { type: string, description: For put. Base64. }
        contentType: { type: string, description: For put. }
        contentEncoding: { type: string, description: For put. }
        ttl:
          description: For put, where null means no expiry, and for an increment that creates its counter.
          oneOf: [{ $ref: "#/components/schemas/Ttl" }, { type: "null" }]
        keepTtl: { type: boolean, description: For put. As the parameter of a PUT. }
        by: { $ref: "#/components/schemas/Counter", description: For increment. Default 1. }
        min: { $ref: "#/components/schemas/Counter", description: For increment. }
        max: { $ref: "#/components/schemas/Counter", description: For increment. }
    Committed:
      type: object
      required: [writeId]
      additionalProperties: false
      properties:
        writeId: { $ref: "#/components/schemas/WriteId" }
        etag:
          {
            description: The ETag of every written key. Absent if there are only checks.,
            type: string,
          }
        fencingToken:
          { description: As the header `KV-Fencing-Token`., type: integer, format: int64 }
    AtomicRead:
      type: object
      required: [keys]
      additionalProperties: false
      properties:
        keys:
          type: array
          minItems: 1
          maxItems: 100
          items:
            description: Requires `key` or `key64`.
            type: object
            additionalProperties: false
            properties:
              bucket: { type: string, default: default }
              key: { type: string }
              key64: { description: Unpadded base64url., type: string }
    Held:
      description: The content of a key, either one value or siblings.
      type: object
      properties:
        value: { type: string }
        value64: { description: Base64 of a value that is not UTF-8., type: string }
        contentType: { type: string }
        contentEncoding: { type: string }
        siblings: { $ref: "#/components/schemas/Siblings" }
        writeId: { $ref: "#/components/schemas/WriteId" }
        etag: { type: string }
        lastModified: { $ref: "#/components/schemas/Time" }
        expiresAt: { $ref: "#/components/schemas/Time" }
        lease: { const: true, description: A held lock. }
        version: { type: string, description: "In a batch, as the header `KV-Version`." }
        context: { $ref: "#/components/schemas/Context" }
    Keys:
      type: object
      required: [cursor]
      oneOf: [{ required: [keys] }, { required: [count] }]
      additionalProperties: false
      properties:
        count:
          description: With `count`, instead of `keys`. The number of keys in this page.
          type: integer
          minimum: 0
        keys:
          type: array
          items:
            type: object
            unevaluatedProperties: false
            allOf: [{ $ref: "#/components/schemas/Held" }]
            oneOf: [{ required: [key] }, { required: [key64] }]
            properties:
              key: { type: string }
              key64: { description: Unpadded base64url of a key that is not UTF-8., type: string }
              size:
                description: With `metadata`. The bytes of the value, or of all siblings; absent if unknown.
                type: integer
              siblingCount: { description: With `metadata`., type: integer, minimum: 2 }
        folders:
          description: With `delimiter`. Each folder that has a selected key appears once, in the order of the listing.
          type: array
          items:
            type: object
            additionalProperties: false
            oneOf: [{ required: [prefix] }, { required: [prefix64] }]
            properties:
              prefix: { type: string }
              prefix64:
                { description: Unpadded base64url of a prefix that is not UTF-8., type: string }
        cursor:
          description: The cursor for the next page; null on the last page.
          type: [string, "null"]
    History:
      type: object
      required: [versions, cursor, mode, earliest, now]
      additionalProperties: false
      properties:
        versions:
          type: array
          items:
            type: object
            required: [etag, writeId, lastModified]
            unevaluatedProperties: false
            allOf: [{ $ref: "#/components/schemas/Held" }]
            oneOf: [{ required: [key] }, { required: [key64] }]
            properties:
              key: { type: string }
              key64: { description: Unpadded base64url of a key that is not UTF-8., type: string }
              user:
                description: Who wrote it. Absent without users, if the cluster wrote it, or if it is older than the history.
                type: string
              current: { description: No later version has replaced it., const: true }
              deleted: { description: It is a delete., const: true }
              valueDropped: { description: A full disk could not keep its value., const: true }
              size: { description: The bytes of its value., type: integer }
        cursor:
          description: The cursor for the next page; null on the last page.
          type: [string, "null"]
        mode: { $ref: "#/components/schemas/Mode" }
        since:
          description: The parameter `since` as a time.
          $ref: "#/components/schemas/Time"
        earliest:
          description: The earliest moment that the history covers.
          $ref: "#/components/schemas/Time"
        now:
          description: The node's time when it began to read the page.
          $ref: "#/components/schemas/Time"
    Purged:
      type: object
      required: [purged, cursor]
      additionalProperties: false
      properties:
        purged: { description: The number of versions., type: integer }
        cursor:
          description: The cursor with which to continue; null once the purge is complete.
          type: [string, "null"]
    Changes:
      type: object
      required: [changes, cursor, current]
      additionalProperties: false
      properties:
        changes:
          description: Each key appears at most once. The list can be empty even if more changes follow.
          type: array
          items:
            type: object
            unevaluatedProperties: false
            allOf: [{ $ref: "#/components/schemas/Held" }]
            oneOf: [{ required: [key] }, { required: [key64] }]
            properties:
              key: { type: string }
              key64: { description: Unpadded base64url of a key that is not UTF-8., type: string }
              deleted: { description: The key was deleted., const: true }
              expired: { description: The value has expired., const: true }
        cursor: { description: Pass it as `since` in the next request., type: string }
        startCursor:
          description: Only for a request without `since`. The cursor before these changes, to resume from if only some of them were applied.
          type: string
        current: { description: The subscriber has caught up., type: boolean }
        partial:
          description: Some partitions have no quorum, so `current` is false. Later responses have their changes.
          const: true
    Buckets:
      type: object
      required: [documentVersion, buckets, removed]
      additionalProperties: false
      properties:
        documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
        buckets:
          type: array
          items:
            $ref: "#/components/schemas/NamedBucket"
            unevaluatedProperties: false
        transitions:
          description: By bucket name. Absent if no change is pending.
          type: object
          additionalProperties: { $ref: "#/components/schemas/Transition" }
        removed:
          description: Names of removed buckets that cannot be reused yet.
          type: array
          items: { type: string }
    DocumentVersion:
      description: The version of the cluster configuration, which increases with each change to buckets or members.
      type: integer
      minimum: 1
    DevAction:
      type: object
      required: [action]
      additionalProperties: false
      properties:
        action:
          description: |
            `kill` simulates a crash (SIGKILL). `pause` simulates a hung machine (SIGSTOP) until `resume`. `start`
            restarts a stopped node on its data directory.
          enum: [kill, pause, resume, start, kill-worker]
    DevLink:
      description: One direction between two nodes of `kv dev`.
      type: object
      required: [from, to]
      additionalProperties: false
      properties:
        from: { type: string }
        to: { type: string }
    DevNetworkChange:
      type: object
      required: [action]
      additionalProperties: false
      properties:
        action:
          description: "`partition` replaces all cuts, `isolate` and `cut` add to them, and `heal` ends them."
          enum: [partition, isolate, cut, heal]
        groups:
          description: For `partition`. Two nodes stay linked if they share a group. The nodes in no group form one more.
          type: array
          minItems: 1
          items: { type: array, minItems: 1, items: { type: string } }
        node:
          description: For `isolate`.
          type: string
        links:
          description: For `cut`.
          type: array
          minItems: 1
          items: { $ref: "#/components/schemas/DevLink" }
        repair:
          description: For `heal`. `false` pauses hints and anti-entropy until the next `heal`.
          type: boolean
    DevNetwork:
      description: The faults between the nodes of `kv dev`.
      type: object
      required: [cuts, repair]
      additionalProperties: false
      properties:
        cuts:
          type: array
          items: { $ref: "#/components/schemas/DevLink" }
        repair:
          description: "`false` while hints and anti-entropy are paused."
          type: boolean
    NewMember:
      type: object
      required: [address]
      additionalProperties: false
      properties:
        address:
          description: The address of the node's peer port.
          type: string
          example: 10.0.0.4:7180
        zone: { $ref: "#/components/schemas/Zone" }
        weight: { $ref: "#/components/schemas/Weight" }
    NewPlan:
      description: Must contain at least one change, and name each member at most once.
      type: object
      additionalProperties: false
      properties:
        join:
          description: Nodes to add as members. They must already be running.
          type: array
          items:
            type: object
            required: [id, address]
            additionalProperties: false
            properties:
              id: { type: string }
              address:
                description: The address of the node's peer port.
                type: string
                example: 10.0.0.4:7180
              zone: { $ref: "#/components/schemas/Zone" }
              weight: { $ref: "#/components/schemas/Weight" }
        leave:
          description: Members to decommission. They leave after their partitions have been copied.
          type: array
          items: { type: string }
        dead:
          description: |
            Permanently dead members to remove. The cluster neither waits for them nor copies from them. A member that
            is still connected is rejected.
          type: array
          items: { type: string }
        adjust:
          description: Members whose zone or weight changes. Omitted fields are unchanged.
          type: array
          items:
            type: object
            required: [id]
            additionalProperties: false
            properties:
              id: { type: string }
              zone: { $ref: "#/components/schemas/Zone" }
              weight: { $ref: "#/components/schemas/Weight" }
        sizes:
          description: The new N of buckets, by bucket name. R and W are derived from N unless they are given.
          type: object
          additionalProperties:
            type: object
            required: [n]
            additionalProperties: false
            properties:
              n: { type: integer, minimum: 1 }
              r: { type: integer, minimum: 1 }
              w: { type: integer, minimum: 1 }
        acceptDataLoss:
          description: Proceed even if this loses acknowledged writes that only the dead members had.
          type: boolean
        dryRun:
          description: Return the resulting plan without applying it.
          type: boolean
    UserList:
      type: object
      required: [revision, users, nodesWithFile]
      additionalProperties: false
      properties:
        revision: { type: integer }
        users:
          type: array
          items:
            type: object
            required: [name, role, grants, buckets, proof]
            additionalProperties: false
            properties:
              name: { type: string }
              role: { enum: [reader, writer, operator] }
              grants:
                description: null means that the role applies to all buckets.
                type: [array, "null"]
                items: { $ref: "#/components/schemas/Grant" }
              buckets:
                description: The buckets to which the role applies, or else the same as `grants`. null means all.
                type: [array, "null"]
                items: { type: string }
              proof: { enum: [token, certificate] }
              requestsPerSecond: { type: integer }
        nodesWithFile:
          description: The reachable nodes that ignore these users, because they run with `--users`.
          type: array
          items: { type: string }
    StoredUsers:
      type: object
      required: [revision, users]
      properties:
        revision:
          description: Counts the changes of the users; 0 if the cluster stores none.
          type: integer
          minimum: 0
        enable:
          description: In a request, confirms that an open cluster will refuse anonymous clients from now on.
          type: boolean
        users:
          description: By name, as in a users file.
          type: object
          maxProperties: 10000
          additionalProperties: { $ref: "#/components/schemas/UserEntry" }
    StoredUser:
      type: object
      required: [revision, user]
      additionalProperties: false
      properties:
        revision: { description: Of all users., type: integer, minimum: 0 }
        user:
          description: null if there is no such user, or to remove it.
          oneOf: [{ $ref: "#/components/schemas/UserEntry" }, { type: "null" }]
    UserReplaced:
      type: object
      required: [revision, nodesWithFile]
      additionalProperties: false
      properties:
        revision: { type: integer }
        nodesWithFile:
          description: The reachable nodes that ignore the change, because they run with `--users`.
          type: array
          items: { type: string }
    UserEntry:
      description: Has either `grants` or `role`. A role without `buckets` applies to all buckets.
      type: object
      additionalProperties: false
      properties:
        grants: { type: array, items: { $ref: "#/components/schemas/Grant" } }
        role: { enum: [reader, writer, operator] }
        buckets: { type: array, items: { type: string } }
        tokenSha256: { type: string, pattern: "^[0-9a-f]{64}$" }
        requestsPerSecond: { type: integer, minimum: 1 }
    Grant:
      description: "`read:` or `write:`, a bucket, and optionally a slash and a prefix: `write:carts/acme/`."
      type: string
      pattern: "^(read|write):[a-z0-9]"
    TransferLimit:
      type: object
      required: [bytesPerSecond]
      additionalProperties: false
      properties:
        bytesPerSecond:
          description: The limit per member; null if each member uses its `--resync-bytes-per-second`.
          type: [integer, "null"]
          format: int64
          minimum: 1024
          maximum: 68719476736
    CopyProgress:
      description: Present while this node copies partitions. It counts from the start of the copy or of the node.
      type: object
      required: [bytesDone, bytesTotal, bytesPerSecond, leftMs, limitBytesPerSecond, yielding]
      additionalProperties: false
      properties:
        bytesDone: { type: integer, format: int64 }
        bytesTotal:
          description: An estimate; null until a few partitions are complete.
          type: [integer, "null"]
          format: int64
        bytesPerSecond:
          description: The average of the last 10 seconds.
          type: integer
          format: int64
        leftMs:
          description: An estimate; null if unknown.
          type: [integer, "null"]
          format: int64
        limitBytesPerSecond: { type: integer, format: int64 }
        yielding:
          description: The copy is slowed down because clients are active.
          type: boolean
    Plan:
      type: object
      required: [documentVersion, epoch, plan]
      additionalProperties: false
      properties:
        documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
        epoch: { $ref: "#/components/schemas/Epoch" }
        plan:
          description: The rebalance in progress, combining all requested changes; null if there is none.
          type: [object, "null"]
          required: [stage, join, leave, dead, adjust, sizes, from, to, holdings]
          additionalProperties: false
          properties:
            stage: { $ref: "#/components/schemas/TransferStage" }
            join: { type: array, items: { $ref: "#/components/schemas/MemberFacts" } }
            leave: { type: array, items: { type: string } }
            dead: { type: array, items: { type: string } }
            adjust: { type: array, items: { $ref: "#/components/schemas/MemberFacts" } }
            sizes:
              type: object
              additionalProperties: { $ref: "#/components/schemas/Sizes" }
            from:
              description: The current members, excluding joining ones.
              type: array
              items: { $ref: "#/components/schemas/MemberFacts" }
            to:
              description: The members after the rebalance.
              type: array
              items: { $ref: "#/components/schemas/MemberFacts" }
            holdings:
              description: Partition ownership before and after the rebalance, for each N.
              type: array
              items:
                type: object
                required: [n, nextN, buckets, members]
                additionalProperties: false
                properties:
                  n: { type: integer }
                  nextN: { description: N after the rebalance., type: integer }
                  buckets: { type: array, items: { type: string } }
                  members:
                    type: array
                    items:
                      type: object
                      required: [id, now, next, toCopy]
                      additionalProperties: false
                      properties:
                        id: { type: string }
                        now: { description: Partitions that the member owns now., type: integer }
                        next: { description: Partitions that it will own., type: integer }
                        toCopy:
                          { description: Partitions that it must copy or compare., type: integer }
    MemberFacts:
      type: object
      required: [id, zone, weight, peerAddress]
      additionalProperties: false
      properties:
        id: { type: string }
        zone: { $ref: "#/components/schemas/Zone" }
        weight: { $ref: "#/components/schemas/Weight" }
        peerAddress: { type: string }
    Members:
      type: object
      required: [documentVersion, epoch, members, transfer]
      additionalProperties: false
      properties:
        documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
        epoch: { $ref: "#/components/schemas/Epoch" }
        members:
          type: array
          items:
            type: object
            required: [id, zone, weight, peerAddress, state]
            additionalProperties: false
            properties:
              id: { type: string }
              zone: { $ref: "#/components/schemas/Zone" }
              weight: { $ref: "#/components/schemas/Weight" }
              peerAddress: { type: string }
              state: { enum: [member, joining, leaving] }
        transfer:
          description: Null unless a rebalance is in progress.
          type: [object, "null"]
          required: [stage]
          additionalProperties: false
          properties: { stage: { $ref: "#/components/schemas/TransferStage" } }
    Zone: { type: [string, "null"], pattern: "^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$" }
    Weight:
      description: The member's share of the keys, relative to the other members. Defaults to 1.
      type: integer
      minimum: 1
      maximum: 100
    Epoch:
      description: The version of the layout, which increases with each step of a rebalance.
      type: integer
      minimum: 1
    KeptPartitions:
      description: |
        Partitions that a rebalance does not move, because their new owner is down. Each maps to its preference list
        of all member ids.
      type: object
      additionalProperties: { type: array, items: { type: string } }
    TransferStage:
      description: |
        `planned`: the rebalance starts when all members are up and have finished the work of the previous one.
        `moving`: partitions are being copied to their new replicas.
      enum: [planned, moving]
    Live:
      type: object
      required: [state]
      additionalProperties: false
      properties: { state: { const: live } }
    Ready:
      type: object
      required: [state]
      additionalProperties: false
      properties: { state: { enum: [ready, read-only] } }
    Cluster:
      allOf:
        - $ref: "#/components/schemas/ClusterFacts"
        - $ref: "#/components/schemas/ClusterBuckets"
        - required: [bucketsShown, buckets]
      unevaluatedProperties: false
    CpuProfile:
      description: The type `Profiler.Profile` of the Chrome DevTools Protocol.
      type: object
      required: [nodes, startTime, endTime]
      properties:
        nodes: { type: array, items: { type: object } }
        startTime: { type: number, format: double }
        endTime: { type: number, format: double }
    HeapProfile:
      description: The type `HeapProfiler.SamplingHeapProfile` of the Chrome DevTools Protocol.
      type: object
      required: [head, samples]
      properties:
        head: { type: object }
        samples: { type: array, items: { type: object } }
    ActivityCounts:
      type: object
      required: [reads, writes, failed]
      properties:
        reads:
          description: A latency histogram, with one count for each of `boundsMs` and one for slower requests.
          type: array
          items: { type: integer }
        writes: { type: array, items: { type: integer } }
        failed: { type: integer }
    Activity:
      type: object
      required: [node, intervalMs, boundsMs, cpuMs, residentBytes, requests, replicas, hotKeys]
      additionalProperties: false
      properties:
        node: { type: string }
        intervalMs: { type: integer }
        boundsMs: { type: array, items: { type: number } }
        cpuMs: { description: The CPU time of all threads., type: integer }
        residentBytes: { type: integer, format: int64 }
        requests: { $ref: "#/components/schemas/ActivityCounts" }
        replicas:
          description: The requests that this node sent to each member.
          type: array
          items:
            allOf:
              - $ref: "#/components/schemas/ActivityCounts"
              - type: object
                required: [node, state]
                properties: { node: { type: string }, state: { type: string } }
        hotKeys:
          description: Up to 20 keys that were requested repeatedly. The counts may be too low by up to 1/257 of all requests.
          type: array
          items: { $ref: "#/components/schemas/HotKey" }
        hotPartitionKeys:
          description: The same for partition keys. A range read counts as one read.
          type: array
          items: { $ref: "#/components/schemas/HotKey" }
    HotKey:
      type: object
      required: [bucket, reads, writes]
      additionalProperties: false
      properties:
        bucket: { type: string }
        key: { description: The key if it is valid UTF-8., type: string }
        key64: { description: Any other key as base64url., type: string }
        reads: { type: integer }
        writes: { type: integer }
    DebugState:
      type: object
      required: [node, runtime, options, events]
      additionalProperties: false
      properties:
        node: { type: string }
        runtime: { description: Facts about the process and its machine., type: object }
        options: { description: "Every option. A secret is given as `[redacted]`.", type: object }
        events:
          description: Up to 1,000 recent log lines, the oldest first, and at most 100 with the same message.
          type: array
          items: { type: object }
        nowMs:
          description: The node's clock, in Unix milliseconds.
          type: integer
          format: int64
        jobs:
          description: The background jobs of the node's main process, by name.
          type: array
          items: { $ref: "#/components/schemas/Job" }
    Job:
      description: A background job. Its counts start with the process, and its times are Unix milliseconds.
      type: object
      required: [name, purpose, state, runs, failures, consecutiveFailures]
      additionalProperties: false
      properties:
        name: { type: string }
        bucket: { description: Of a job that exists once for each mirror., type: string }
        purpose: { type: string }
        state:
          description: An `idle` job waits for `nextRunAtMs`, or else for work. A `blocked` one has work that it cannot begin.
          enum: [running, idle, blocked, stopped, disabled]
        waitsFor: { description: What a `blocked` job waits for., type: string }
        runs: { type: integer, format: int64, minimum: 0 }
        failures: { description: The runs in which something failed., type: integer, minimum: 0 }
        consecutiveFailures: { type: integer, minimum: 0 }
        lastRun:
          description: The run in progress, which has no duration yet, or else the latest.
          type: object
          required: [startedAtMs]
          additionalProperties: false
          properties:
            startedAtMs: { type: integer, format: int64 }
            durationMs: { type: integer, format: int64, minimum: 0 }
        nextRunAtMs: { type: integer, format: int64 }
        lastError:
          description: It stays after later runs have succeeded.
          type: object
          required: [atMs, message]
          additionalProperties: false
          properties:
            atMs: { type: integer, format: int64 }
            message: { type: string }
    Nodes:
      type: object
      required: [node, nodes, dev]
      additionalProperties: false
      properties:
        node:
          description: The node that responded.
          type: string
        user:
          description: The user who sent the request. Absent if the node has no users.
          type: object
          required: [name, role]
          additionalProperties: false
          properties:
            name: { type: string }
            role: { enum: [reader, writer, operator] }
            grants:
              description: Absent if the role applies to all buckets.
              type: array
              items: { $ref: "#/components/schemas/Grant" }
            requestsPerSecond: { type: integer, minimum: 1 }
        nodes:
          description: All members, and the coordinator-only nodes that are connected to this node.
          type: array
          items: { $ref: "#/components/schemas/NodeReport" }
        dev:
          description: The nodes that `kv dev` runs on this machine; null if the cluster was not started by `kv dev`.
          type: [array, "null"]
          items:
            type: object
            required: [node, url, state]
            additionalProperties: false
            properties:
              node: { type: string }
              url: { type: string }
              state: { enum: [running, paused, ended] }
        devNetwork: { $ref: "#/components/schemas/DevNetwork" }
    NodeReport:
      type: object
      required: [node, state, reason, status, traffic]
      additionalProperties: false
      properties:
        node: { type: string }
        state: { enum: [ready, not-ready, unreachable] }
        reason:
          description: Why the node is not ready or unreachable, or why its report is missing.
          type: [string, "null"]
        status:
          description: The node's own `/v1/cluster` response. Buckets are included only for the node that responded.
          anyOf:
            - allOf:
                - $ref: "#/components/schemas/ClusterFacts"
                - $ref: "#/components/schemas/ClusterBuckets"
              unevaluatedProperties: false
            - type: "null"
        traffic:
          anyOf: [{ $ref: "#/components/schemas/Traffic" }, { type: "null" }]
        timestamp:
          description: |
            The member's hybrid logical clock, in the unit of fencing tokens. Absent if the node is unreachable or
            coordinator-only.
          type: integer
          format: int64
        process:
          description: Absent if the node is unreachable.
          type: object
          required: [address, uptimeSeconds, memoryBytes, diskFreeBytes, diskSizeBytes]
          additionalProperties: false
          properties:
            address: { description: Where the node listens for clients., type: string }
            uptimeSeconds: { type: integer }
            memoryBytes:
              {
                description: "The resident set size, with the workers'.",
                type: integer,
                format: int64,
              }
            workers:
              description: The process ids of the ready workers. Absent on a node without workers.
              type: array
              items: { type: integer }
            diskFreeBytes: { type: [integer, "null"], format: int64 }
            diskSizeBytes: { type: [integer, "null"], format: int64 }
    Usage:
      type: object
      required: [partial, buckets, nodes]
      additionalProperties: false
      properties:
        partial:
          description: Some member has a `reason`, so the buckets' figures were extrapolated from the others.
          type: boolean
        buckets:
          description: Each key counts once, however many replicas it has.
          type: array
          items:
            $ref: "#/components/schemas/UsageFigures"
            type: object
            required: [name, sampled]
            unevaluatedProperties: false
            properties:
              name: { type: string }
              quota:
                description: Only for a bucket with a quota. `usedBytes` is always current, and excludes expired values.
                type: object
                required: [bytes, usedBytes]
                additionalProperties: false
                properties:
                  bytes: { type: integer, format: int64, minimum: 1 }
                  usedBytes: { type: integer, format: int64, minimum: 0 }
              sampled:
                description: The bucket is large, and was extrapolated from a sample of its partitions.
                type: boolean
        nodes:
          description: What each member stores as a replica of the listed buckets.
          type: array
          items:
            $ref: "#/components/schemas/UsageFigures"
            type: object
            required: [node, ageMs, reason]
            unevaluatedProperties: false
            properties:
              node: { type: string }
              ageMs:
                description: How long ago the member counted; 0 if nothing has changed since.
                type: [integer, "null"]
                format: int64
              reason:
                description: Why the member's figures are missing or incomplete.
                type: [string, "null"]
    Repair:
      type: object
      required: [members]
      additionalProperties: false
      properties:
        members:
          type: array
          items:
            type: object
            required: [node, state, reason, verifiedAgoMs, repair]
            additionalProperties: false
            properties:
              node: { type: string }
              state: { type: string, enum: [verified, behind, unverified, unknown] }
              reason: { type: [string, "null"], description: Why the member is not verified. }
              verifiedAgoMs:
                type: [integer, "null"]
                format: int64
                description: The member has every write that its peers had this long ago.
              repair:
                type: [object, "null"]
                description: The latest requested repair; null if there was none since the member started.
                required: [running, done, total, repairedKeys]
                additionalProperties: false
                properties:
                  running: { type: boolean }
                  done: { type: integer, description: Comparisons of one partition with one peer. }
                  total: { type: integer }
                  repairedKeys: { type: integer, format: int64 }
    Compaction:
      type: object
      required: [members]
      additionalProperties: false
      properties:
        members:
          type: array
          items:
            type: object
            required: [node, problem, compaction]
            additionalProperties: false
            properties:
              node: { type: string }
              problem: { type: [string, "null"], description: Why the member has not reported. }
              compaction:
                type: [object, "null"]
                description: The latest requested compaction; null if there was none since the member started.
                required: [phase, collectedRecords, bytesBefore, bytesAfter, kept, blockers]
                additionalProperties: false
                properties:
                  phase: { type: string, enum: [scrubbing, collecting, compacting, done] }
                  collectedRecords: { type: integer, format: int64 }
                  bytesBefore:
                    {
                      type: [integer, "null"],
                      format: int64,
                      description: The size of the database.,
                    }
                  bytesAfter: { type: [integer, "null"], format: int64 }
                  kept:
                    type: array
                    items: { $ref: "#/components/schemas/KeptRecords" }
                  blockers:
                    type: array
                    description: What kept the member from freeing more, and needs an operator's attention.
                    items: { type: string }
    KeptRecords:
      type: object
      description: Tombstones and expired values that cannot be collected yet.
      required: [cause, bucket, records, bytes, collectableAtMs]
      additionalProperties: false
      properties:
        cause: { type: string, enum: [age, watermark, changes, mirror, history] }
        bucket:
          { type: [string, "null"], description: Set unless the cause is `age` or `watermark`. }
        records: { type: integer, format: int64 }
        bytes: { type: integer, format: int64 }
        collectableAtMs:
          type: [integer, "null"]
          format: int64
          description: When all are old enough, in Unix milliseconds; null if time alone does not release them.
    Mirrors:
      type: object
      required: [mirrors]
      additionalProperties: false
      properties:
        mirrors: { type: array, items: { $ref: "#/components/schemas/Mirror" } }
    Mirror:
      type: object
      required:
        [
          bucket,
          role,
          state,
          writable,
          peerUrls,
          epoch,
          revision,
          lagSeconds,
          peerLagSeconds,
          completeUpToMs,
          receivedRecords,
          retainedBytes,
          retainedBytesMax,
          clockOffsetMs,
          worker,
          problem,
        ]
      additionalProperties: false
      properties:
        bucket: { type: string }
        role: { enum: [source, target, two-way] }
        state:
          {
            enum:
              [
                waiting,
                joining,
                clearing,
                copying,
                active,
                paused,
                promoting,
                demoting,
                diverged,
                detached,
              ],
          }
        writable: { type: boolean }
        staleReads:
          description: On the target of a `strong` bucket, whether it serves reads of keys.
          enum: [allow, refuse]
        peerUrls: { $ref: "#/components/schemas/PeerUrls" }
        epoch: { type: integer, description: Raised by every promotion and reseed. }
        revision: { type: integer, description: "Identifies the current phase, for `reseed`." }
        lagSeconds: { type: [number, "null"], description: The age of the receiving copy. }
        peerLagSeconds: { type: [number, "null"], description: The age of the peer's copy. }
        completeUpToMs:
          {
            type: [number, "null"],
            format: double,
            description: "The receiving copy has every write that was acknowledged before this Unix time, by the sender's clock.",
          }
        receivedRecords: { type: integer, format: int64, description: In this epoch. }
        retainedBytes:
          { type: number, format: double, description: The most that a member keeps for the peer. }
        retainedBytesMax:
          {
            type: integer,
            format: int64,
            description: An `lww` or `strong` mirror detaches above this.,
          }
        clockOffsetMs: { type: [number, "null"], description: How far the peer's clock is ahead. }
        clockOffsetErrorMs:
          { type: number, description: The true offset is within this of `clockOffsetMs`. }
        peerPromotedAtMs:
          type: number
          format: double
          description: On a source that was replaced, when the peer began to accept writes, by the peer's clock.
        worker: { type: [string, "null"], description: The member that runs the mirror. }
        id: { type: string, description: The random id of this site's half of the mirror. }
        peerId:
          {
            type: [string, "null"],
            description: The id of the peer's half; null until the peer has joined.,
          }
        condition:
          description: The state, or `interrupted`, `behind`, `restored` or `peer-restored`.
          type: string
        waitingSeconds: { type: integer }
        unmergeable: { type: boolean, description: "A reseed cannot merge the sites' siblings." }
        restoredSite:
          description: The site that was restored from older data directories, until it is reseeded or promoted.
          enum: [local, peer]
        propertyDifferences:
          description: The bucket properties that clients would notice after a failover.
          type: array
          items:
            type: object
            required: [name, local, peer]
            additionalProperties: false
            properties:
              name: { type: string }
              local: { type: [string, number, "null"] }
              peer: { type: [string, number, "null"] }
        problem: { type: [string, "null"], description: Why the mirror makes no progress. }
    PeerUrls:
      description: The other site's nodes or proxies, as `http(s)://HOST[:PORT]`.
      type: array
      minItems: 1
      maxItems: 16
      items: { type: string }
    PeerBuckets:
      type: object
      required: [buckets]
      additionalProperties: false
      properties:
        buckets:
          type: array
          items:
            type: object
            required: [bucket, role]
            additionalProperties: false
            properties:
              bucket: { type: string }
              role: { enum: [source, target, two-way, null], description: null without a mirror. }
    SiteAction:
      oneOf:
        - description: Applies to all of the buckets, or to none. Without `force`, this only starts the promotion.
          type: object
          required: [action, buckets]
          additionalProperties: false
          properties:
            action: { const: promote }
            buckets: { type: array, minItems: 1, maxItems: 64, items: { type: string } }
            force: { type: boolean }
        - description: Also cancels the promotion of the buckets that were to switch together with these.
          type: object
          required: [action, buckets]
          additionalProperties: false
          properties:
            action: { const: cancel-promotion }
            buckets: { type: array, minItems: 1, maxItems: 64, items: { type: string } }
        - description: Changes nothing. It needs a token for the peer's bucket `default`.
          type: object
          required: [action, peerUrls]
          additionalProperties: false
          properties:
            action: { const: list-peer }
            peerUrls: { $ref: "#/components/schemas/PeerUrls" }
    MirrorSite:
      type: object
      required: [cluster]
      additionalProperties: false
      properties:
        cluster:
          { type: string, description: "The cluster's identity, or its name until it has one." }
        site:
          type: string
          description: Without a mirror, the cluster's identity and the bucket's generation. Compare it with the peer's `peerSite`.
        local:
          type: boolean
          description: Whether the bucket exists and has no mirror, although another bucket has one.
        removed: { type: object, description: "A one-way `mirror` as it was when removed." }
        mirror:
          description: Absent if the bucket has no mirror, or does not exist.
          type: object
          required: [id, role, epoch, writable]
          additionalProperties: false
          properties:
            id: { type: string }
            peerId: { type: string }
            peerSite: { type: string }
            role: { enum: [source, target, two-way] }
            epoch: { type: integer }
            writable: { type: boolean }
    MirrorAction:
      oneOf:
        - description: Add the mirror with `to` at the site that has the data, and then with `from` at the other.
          type: object
          required: [action, direction, peerUrls]
          additionalProperties: false
          properties:
            action: { const: add }
            direction: { enum: [to, from] }
            peerUrls: { $ref: "#/components/schemas/PeerUrls" }
            twoWay: { type: boolean }
            retainedBytesMax: { type: integer, format: int64, minimum: 1 }
            replace:
              {
                type: boolean,
                description: "With `from`, accept a bucket that has keys. It starts as `diverged`.",
              }
        - description: An omitted field is unchanged.
          type: object
          required: [action]
          additionalProperties: false
          properties:
            action: { const: set }
            peerUrls: { $ref: "#/components/schemas/PeerUrls" }
            staleReads:
              description: Only at a target. A failover sets `refuse` at the old source.
              enum: [allow, refuse]
            retainedBytesMax: { type: integer, format: int64, minimum: 1 }
        - description: After `freeze`, this site is `diverged` and read-only, so that its differences can be saved.
          type: object
          required: [action]
          additionalProperties: false
          properties:
            action: { enum: [pause, resume, cancel-promotion, freeze] }
        - description: Without `force`, this only starts the promotion. It has finished when `role` is `source`.
          type: object
          required: [action]
          additionalProperties: false
          properties:
            action: { const: promote }
            force: { type: boolean }
        - description: Replace the frozen copy with the peer's.
          type: object
          required: [action, revision]
          additionalProperties: false
          properties:
            action: { const: reseed }
            revision: { type: integer, minimum: 0, description: From the response to `freeze`. }
    MirrorDifferences:
      type: object
      required: [compared, next, differences]
      additionalProperties: false
      properties:
        compared: { type: integer, description: The keys of this page with a value at either site. }
        hidden:
          type: integer
          description: The keys with a value that was not compared, because the sites' clocks differ and it has expired by only one.
        next: { type: [string, "null"], description: The `after` of the next page. }
        differences: { type: array, items: { $ref: "#/components/schemas/MirrorDifference" } }
    MirrorDifference:
      type: object
      required: [keyBase64, local, peer]
      additionalProperties: false
      properties:
        keyBase64: { type: string }
        local: { type: array, items: { $ref: "#/components/schemas/MirrorVersion" } }
        peer: { type: array, items: { $ref: "#/components/schemas/MirrorVersion" } }
    MirrorVersion:
      type: object
      required: [timestamp, writtenAtMs, writeId, deleted]
      additionalProperties: false
      properties:
        timestamp: { type: integer, format: int64, description: The HLC timestamp. }
        writtenAtMs: { type: integer, format: int64 }
        writeId: { type: string }
        deleted: { type: boolean }
        valueBase64: { type: string }
        contentType: { type: string }
        contentEncoding: { type: string }
        expiresAtMs: { type: number, format: double }
        lease: { type: boolean }
        seenHere:
          {
            type: boolean,
            description: This site's record lists the peer's version among its recent writes.,
          }
    UsageFigures:
      description: Estimates; null if nothing could be counted.
      type: object
      required: [keys, bytes, tombstones]
      properties:
        keys:
          description: Keys that a read would find. A key with siblings counts once.
          type: [integer, "null"]
          format: int64
        bytes:
          description: The size of those keys and their values, uncompressed.
          type: [integer, "null"]
          format: int64
        tombstones:
          description: Records of deleted and expired keys that have not been garbage-collected.
          type: [integer, "null"]
          format: int64
        historyBytes:
          description: The size of the replaced versions that a history keeps; absent if there are none.
          type: integer
          format: int64
    Traffic:
      description: The node's client traffic in the last five minutes.
      type: object
      required: [intervalMs, endedAtMs, boundsMs, samples]
      additionalProperties: false
      properties:
        intervalMs: { type: integer }
        endedAtMs:
          description: When the newest sample ended, in milliseconds since 1970.
          type: integer
          format: int64
        boundsMs:
          description: The upper bounds of the latency histogram buckets in each sample.
          type: array
          items: { type: number }
        samples:
          description: One sample per interval, oldest first.
          type: array
          maxItems: 30
          items:
            type: object
            required: [reads, writes, failed]
            additionalProperties: false
            properties:
              reads: { $ref: "#/components/schemas/Latencies" }
              writes: { $ref: "#/components/schemas/Latencies" }
              failed:
                description: Requests that failed because of the node or the cluster, excluding client errors.
                type: integer
    Latencies:
      description: A latency histogram, with one count per bound and a last count for slower requests.
      type: array
      items: { type: integer }
    ClusterFacts:
      type: object
      required:
        [
          clusterId,
          node,
          role,
          version,
          state,
          access,
          epoch,
          epochHash,
          documentVersion,
          partitions,
          clockProblem,
          clockOffsetMaxMs,
          cutOff,
          resync,
          damaged,
          kept,
          transfer,
          arriving,
          arrivingMs,
          upgrade,
          members,
          coordinators,
        ]
      properties:
        clusterId: { type: string }
        node: { type: string }
        role:
          description: "`coordinator`: a coordinator-only node, which serves requests and stores no data."
          enum: [member, coordinator]
        version: { type: string }
        state: { enum: [ready, read-only, starting, draining, left] }
        access:
          description: The node's authentication settings.
          type: object
          required: [clients, users]
          additionalProperties: false
          properties:
            clients:
              description: "`verified`: clients need a certificate signed by the cluster's CA."
              enum: [any, verified]
            users:
              description: |
                A fingerprint that is equal on nodes with the same users; null if no users are configured and every
                client has full access.
              type: [string, "null"]
            source:
              description: |
                Whether the node uses the cluster's users, or a `--users` file with the same or other ones. Absent if
                the cluster has none.
              enum: [cluster, same-file, other-file]
            lacksSecret: { type: boolean, description: The node accepts peers without a secret. }
            hasMirrorTokens: { type: boolean }
            refusal: { type: string, description: Why the node refuses all clients. }
        epoch: { $ref: "#/components/schemas/Epoch" }
        epochHash: { $ref: "#/components/schemas/EpochHash" }
        documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
        partitions: { type: integer }
        clockProblem: { type: [string, "null"] }
        clockOffsetMaxMs: { type: integer }
        cutOff:
          description: |
            Set while the node is not ready because it is isolated from the other members; describes its contact with
            them.
          type: [string, "null"]
        diskLacks:
          description: Why this node is read-only.
          enum: [space, files, null]
        diskShortfall:
          description: How much must be freed on the disk. Null unless `diskLacks` is `space`.
          type: [object, "null"]
          required: [writeBytes, deleteBytes]
          additionalProperties: false
          properties:
            writeBytes:
              description: Before the node accepts all writes again.
              type: integer
              format: int64
            deleteBytes:
              description: Before it has room for deletes and for their compaction; 0 if it has.
              type: integer
              format: int64
        diskRefusesCopies:
          description: The disk is too full even for repairs, a resync or an inbound transfer.
          type: boolean
        tombstoneGc:
          description: How far tombstone garbage collection has advanced on this node. Coordinator-only nodes omit it.
          type: object
          required: [enabled, forgetAfterMs, watermarkAgeMs, scrubbedAgeMs]
          additionalProperties: false
          properties:
            enabled: { type: boolean }
            forgetAfterMs: { type: integer, format: int64 }
            watermarkAgeMs:
              description: The age of the node's GC watermark, or its uptime if it has none yet.
              type: integer
              format: int64
            scrubbedAgeMs:
              description: The age of the newest writes that a complete scrub of this node has covered.
              type: integer
              format: int64
            behind:
              description: Present while collection is too slow to keep the node's database from growing.
              type: object
              required: [deathsPerSecond, keysPerSecondMax]
              additionalProperties: false
              properties:
                deathsPerSecond:
                  description: How many of the node's keys are deleted or get a TTL per second.
                  type: integer
                  format: int64
                keysPerSecondMax:
                  description: The node's `--anti-entropy-keys-per-second`, or null if that is not set.
                  type: [integer, "null"]
                  format: int64
        arrivingBlockers:
          description: The sources from which this node could not copy its new partitions. Absent if there are none.
          type: array
          items:
            type: object
            required: [node, why]
            additionalProperties: false
            properties:
              node: { type: string }
              why: { type: string }
        resync:
          description: Set while this node is resyncing and its replica serves no reads in some partitions.
          type: [object, "null"]
          required: [cause, partitions, awaited]
          additionalProperties: false
          properties:
            cause: { enum: [new, lost] }
            progress: { $ref: "#/components/schemas/CopyProgress" }
            partitions: { type: integer }
            awaited:
              type: array
              items:
                type: object
                required: [node, what]
                additionalProperties: false
                properties: { node: { type: string }, what: { type: string } }
        damaged:
          description: Part of this node's database is corrupt, so the affected partitions cannot be copied from it.
          type: boolean
        load:
          description: This node's recent load shedding and shortages. Absent if it has neither.
          type: object
          required: [refusedPerSecond, saturated]
          additionalProperties: false
          properties:
            refusedPerSecond: { type: integer }
            saturated: { type: array, items: { type: string, enum: [cpu, worker-cpu, disk] } }
        failingWorkers:
          description: How many of this node's workers are in a crash loop. Absent if none is.
          type: integer
        quarantinedRecords:
          description: Corrupt records that await repair. Absent if there are none.
          type: integer
        options:
          type: object
          properties:
            {
              requestTimeoutMaxMs: { type: integer },
              salvage: { type: boolean },
              acceptDataLoss: { type: boolean },
            }
        credentials:
          description: The node's users, TLS, secret and mirror credential files, if any.
          type: object
          properties:
            checkedAgoMs: { type: integer, format: int64 }
            secretChanged: { type: boolean }
            unusable:
              description: Only operators get the reason.
              type: array
              items:
                type: object
                properties: { files: { type: string }, reason: { type: string } }
            certificate:
              description: The first to expire in the node's chain.
              type: object
              properties:
                subject: { type: string }
                expiresAt: { type: string }
                expiresInMs: { type: integer, format: int64 }
                trusted: { type: boolean }
            loaded:
              description: Fingerprints of the secrets and certificates in use, for `kv rotate`. Only operators get it.
              type: object
              additionalProperties: true
        quorumRepairs:
          description: This member's repairs after changes of W.
          type: array
          items:
            type: object
            properties:
              bucket: { type: string }
              partitionsLeft: { type: integer }
              blocker: { type: string }
        stuckIntents:
          description: How many of this node's keys a transaction has held for over 10 s. Absent if there are none.
          type: integer
        salvageLoss:
          description: Present if the node may have lost data that no other replica has. It names only buckets that the caller may use.
          type: object
          required: [refusedBuckets, undefinedBuckets]
          additionalProperties: false
          properties:
            refusedBuckets:
              description: The node serves none of these until it is started with `--accept-data-loss true`.
              type: array
              items: { type: string }
            undefinedBuckets:
              description: Buckets that have records but no definition. `partitionSegments` is 0 without partition keys.
              type: array
              items:
                type: object
                required: [name, mode, partitionSegments]
                additionalProperties: false
                properties:
                  name: { type: string }
                  mode: { type: string }
                  partitionSegments: { type: integer }
        transfer:
          description: The rebalance in progress, with the member ids before and after it; null if there is none.
          type: [object, "null"]
          required: [stage, from, to, dead, kept, adjust, awaited]
          additionalProperties: false
          properties:
            stage: { $ref: "#/components/schemas/TransferStage" }
            from: { type: array, items: { type: string } }
            to: { type: array, items: { type: string } }
            dead:
              description: Leaving members that were declared dead.
              type: array
              items: { type: string }
            kept: { $ref: "#/components/schemas/KeptPartitions" }
            adjust:
              description: Remaining members whose zone or weight changes, with the new values.
              type: array
              items: { $ref: "#/components/schemas/MemberFacts" }
            awaited:
              description: The members that the current stage is waiting for, as seen by this node, and why.
              type: array
              items:
                type: object
                required: [node, why]
                additionalProperties: false
                properties:
                  node: { type: string }
                  why: { enum: [unreachable, outdated, resynchronising, dropping, copying] }
        drain:
          description: Set while a rebalance waits for requests that began before its current stage; otherwise null.
          type: [object, "null"]
          required: [awaited, leftMs]
          additionalProperties: false
          properties:
            awaited:
              description: The nodes that may still run such requests, as seen by this node, and why.
              type: array
              items:
                type: object
                required: [node, why]
                additionalProperties: false
                properties:
                  node: { type: string }
                  why:
                    enum: [unreachable, outdated, requests, coordinator, restarted]
            leftMs:
              description: The longest that the wait can still take; null until the stage is in effect.
              type: [integer, "null"]
              format: int64
              minimum: 0
        arriving:
          description: Partitions in inbound transfer that this node has not copied yet.
          type: integer
          minimum: 0
        kept: { $ref: "#/components/schemas/KeptPartitions" }
        arrivingProgress: { $ref: "#/components/schemas/CopyProgress" }
        arrivingMs:
          description: Estimated milliseconds until the inbound transfer completes; null if unknown.
          type: [integer, "null"]
          format: int64
          minimum: 0
        upgrade: { $ref: "#/components/schemas/Upgrade" }
        members:
          type: array
          items:
            type: object
            required:
              [
                id,
                zone,
                weight,
                peerAddress,
                release,
                releaseSince,
                state,
                reason,
                refusal,
                suspectMs,
                clockOffsetMs,
              ]
            additionalProperties: false
            properties:
              id: { type: string }
              zone: { $ref: "#/components/schemas/Zone" }
              weight: { $ref: "#/components/schemas/Weight" }
              peerAddress: { type: string }
              clientAddress:
                description: |
                  Where the member accepted clients when this node last connected to it. Omitted if that is unknown, and
                  for this node itself.
                type: string
              release:
                description: The release that the member runs; null if this node is not connected to it.
                type: [string, "null"]
              releaseSince:
                description: |
                  When the member last upgraded from an earlier release; null if unknown, or if it never ran one.
                anyOf: [{ $ref: "#/components/schemas/Time" }, { type: "null" }]
              state: { $ref: "#/components/schemas/MemberState" }
              reason: { type: [string, "null"] }
              refusal:
                description: |
                  Why the process at the member's address rejects the connection; null if it does not, or for any
                  other reason.
                enum: [secret, other-cluster, other-node, peer-list, null]
              dnsProblem:
                description: How DNS is slow or failing for the member's host name. Omitted if no such problem is known.
                type: string
              suspectMs:
                description: How long the member has been `suspect`, in milliseconds; null if it is not.
                type: [integer, "null"]
                format: int64
                minimum: 0
              clockOffsetMs: { type: [integer, "null"], format: int64 }
        coordinators:
          description: Coordinator-only nodes that are connected to this node.
          type: array
          items: { type: string }
        mirrors:
          description: >-
            This member's latest view of the mirrors of the user's buckets. Absent if there are none, and on a
            coordinator-only node.
          type: array
          items: { $ref: "#/components/schemas/Mirror" }
    ClusterBuckets:
      properties:
        bucketsShown:
          description: "`own`: only the buckets that the user may access are listed."
          enum: [all, own]
        buckets:
          type: array
          items:
            allOf:
              - $ref: "#/components/schemas/BucketProperties"
              - properties:
                  name: { type: string }
                  transition: { $ref: "#/components/schemas/Transition" }
                  historySinceMs:
                    description: The history covers nothing before this time, in Unix milliseconds.
                    type: integer
                    format: int64
                  changesSince:
                    description: The version of the cluster configuration that turned the change feed on.
                    $ref: "#/components/schemas/DocumentVersion"
                  next:
                    description: N, R and W after the rebalance in progress; absent if they do not change.
                    $ref: "#/components/schemas/Sizes"
                required: [name]
            unevaluatedProperties: false
    Sizes:
      type: object
      required: [n, r, w]
      additionalProperties: false
      properties:
        n: { type: integer }
        r: { type: integer }
        w: { type: integer }
    Upgrade:
      description: The progress of the upgrade to the release that this node runs.
      type: object
      required: [release, final, identity, awaited, finalAt]
      additionalProperties: false
      properties:
        release: { type: string }
        final:
          description: |
            The finalised release; nodes on earlier releases cannot join. Null until the cluster first serves.
          type: [string, "null"]
        identity:
          description: |
            The cluster identity, a random id that distinguishes clusters with the same name; null until it first serves.
          type: [string, "null"]
          pattern: "^[0-9a-f]{16}$"
        awaited:
          description: What blocks finalisation; null if nothing does, or if the upgrade is finalised.
          type: [string, "null"]
        finalAt:
          description: |
            When the upgrade will be finalised automatically; null if that is not scheduled, or is already done.
          anyOf: [{ $ref: "#/components/schemas/Time" }, { type: "null" }]
    EpochHash: { type: string, pattern: "^[0-9a-f]{8}$" }
    MemberState: { enum: [self, connected, suspect, unreachable] }
    Placement:
      description: The partition and replicas of a key.
      allOf: [{ $ref: "#/components/schemas/PlacementFacts" }]
      unevaluatedProperties: false
    PlacementFacts:
      type: object
      required: [node, partition, epoch, epochHash, mode, n, r, w, readRepair, preferenceList]
      properties:
        node: { type: string, description: The node that responded. }
        partition: { type: integer }
        partitionSegments: { description: Set if the bucket has partition keys., type: integer }
        epoch: { $ref: "#/components/schemas/Epoch" }
        epochHash: { $ref: "#/components/schemas/EpochHash" }
        mode: { $ref: "#/components/schemas/Mode" }
        n: { type: integer }
        r: { type: integer }
        w: { type: integer }
        readRepair: { $ref: "#/components/schemas/ReadRepair" }
        preferenceList:
          type: array
          items:
            type: object
            required: [node, zone, peerAddress, state, reason]
            additionalProperties: false
            properties:
              node: { type: string }
              zone: { $ref: "#/components/schemas/Zone" }
              peerAddress: { type: string }
              state: { $ref: "#/components/schemas/MemberState" }
              reason: { type: [string, "null"] }
    Explanation:
      description: |
        What each replica stores for a key. Replicas are read at slightly different times, so there is no consistency
        guarantee.
      allOf:
        - $ref: "#/components/schemas/PlacementFacts"
        - required: [clock, newest, replicas, reads]
          properties:
            clock: { $ref: "#/components/schemas/Time" }
            newest:
              description: The versions that remain after merging all replica responses.
              type: array
              items: { $ref: "#/components/schemas/Dot" }
            replicas:
              type: array
              items: { $ref: "#/components/schemas/ExplainedReplica" }
            reads:
              description: |
                The possible results of a read, for each valid R; null if there are too many replicas to enumerate
                them.
              type: [array, "null"]
              items: { $ref: "#/components/schemas/Forecast" }
      unevaluatedProperties: false
    ExplainedReplica:
      type: object
      required: [node, answer, reason, clock, relation, inSync, record]
      additionalProperties: false
      properties:
        node: { type: string }
        answer: { enum: [ok, refused, unknown] }
        reason: { type: [string, "null"] }
        clock: { anyOf: [{ $ref: "#/components/schemas/Time" }, { type: "null" }] }
        relation: { type: [string, "null"] }
        inSync: { type: boolean }
        record:
          type: [object, "null"]
          required: [bytes, digest, recentWrites, versions]
          additionalProperties: false
          properties:
            bytes: { type: integer, format: int64 }
            digest: { type: string }
            recentWrites: { type: integer }
            versions:
              type: array
              items: { $ref: "#/components/schemas/ExplainedVersion" }
    ExplainedVersion:
      type: object
      required:
        [
          dot,
          actor,
          stamp,
          time,
          counter,
          writeId,
          tombstone,
          valueBytes,
          contentType,
          contentEncoding,
          expiresAt,
          expiredBy,
        ]
      additionalProperties: false
      properties:
        dot: { $ref: "#/components/schemas/Dot" }
        actor: { type: string }
        stamp: { type: integer, format: int64 }
        time: { $ref: "#/components/schemas/Time" }
        counter: { type: integer, format: int64 }
        writeId: { $ref: "#/components/schemas/WriteId" }
        tombstone: { type: boolean }
        valueBytes: { type: [integer, "null"] }
        contentType: { type: [string, "null"] }
        contentEncoding: { type: [string, "null"] }
        expiresAt: { anyOf: [{ $ref: "#/components/schemas/Time" }, { type: "null" }] }
        expiredBy: { type: array, items: { enum: [replica, coordinator] } }
    Forecast:
      type: object
      required: [r, results]
      additionalProperties: false
      properties:
        r: { type: integer }
        results:
          type: array
          items:
            type: object
            required: [outcome, versions, repairs, from]
            additionalProperties: false
            properties:
              outcome:
                {
                  enum:
                    [found, siblings, deleted, expired, absent, read-unavailable, read-unconfirmed],
                }
              versions: { type: array, items: { $ref: "#/components/schemas/Dot" } }
              repairs: { type: boolean }
              from: { type: array, items: { type: array, items: { type: string } } }
    Error:
      description: The defaults for an error code. An individual problem document may override them.
      type: object
      required: [code, title, status, outcome, retry, doc]
      additionalProperties: false
      properties:
        code: { type: string }
        title: { type: string }
        status:
          description: The HTTP status; null for codes that occur only at startup or in a client.
          type: [integer, "null"]
        outcome: { enum: [not-applied, unknown] }
        retry: { enum: ["no", same-write-id, after] }
        doc: { description: What the code means and what to do., type: string }
    Problem:
      description: What went wrong (RFC 9457).
      type: object
      required: [type, title, status, detail, instance, code, outcome, retry]
      properties:
        type:
          description: The path that explains the code.
          type: string
          pattern: "^/v1/errors/[a-z-]+$"
        title: { type: string }
        status: { type: integer }
        detail: { type: string }
        instance: { description: The request id., type: string }
        code: { description: "One of `x-error-codes`; its `type` explains it.", type: string }
        reason:
          description: >-
            The precise cause of `starting-or-draining`: `starting`, `draining`, `left-cluster`, `no-majority`, `unprotected`,
            `config-stale`, `peers-outdated`, `paused` or `other-cluster`. Absent if the node relays the error of another node.
            For `condition-unmet`: `superseded`. Later releases may add values.
          type: string
        outcome: { enum: [not-applied, unknown] }
        retry: { enum: ["no", same-write-id, after] }
        writeId: { $ref: "#/components/schemas/WriteId" }
        index:
          description: The position, from 0, of the transaction's operation whose check or increment failed.
          type: integer
        bucket: { description: "With `index`: that operation's bucket.", type: string }
        key: { description: "With `index`: that operation's key, if it is UTF-8.", type: string }
        key64: { description: "With `index`: any other key, as unpadded base64url.", type: string }
        needed: { type: integer }
        acked: { type: integer }
        retryAfterMs: { type: integer }
        deleted: { type: boolean }
        prefixes:
          description: If a listing or change feed reaches beyond the user's grants, the prefixes that it may read.
          type: array
          items: { type: string }
        siblings:
          description: The versions that the write would not supersede.
          type: array
          items: { $ref: "#/components/schemas/Dot" }
        etag:
          description: The ETag of the key's current version, when a condition is not met.
          type: string
        value:
          {
            description: "With `counter-limit`: the counter's unchanged value.",
            type: integer,
            format: int64,
          }
        expiresAt:
          $ref: "#/components/schemas/Time"
          description: "With `counter-limit`: when the counter expires."
        earliest:
          $ref: "#/components/schemas/Time"
          description: "With `history-not-covered`: the earliest moment that is covered."
      x-error-codes:
        request-invalid: { status: 400, outcome: not-applied, retry: "no" }
        bucket-name-invalid: { status: 400, outcome: not-applied, retry: "no" }
        bucket-property-invalid: { status: 400, outcome: not-applied, retry: "no" }
        key-invalid: { status: 400, outcome: not-applied, retry: "no" }
        parameter-invalid: { status: 400, outcome: not-applied, retry: "no" }
        header-invalid: { status: 400, outcome: not-applied, retry: "no" }
        digest-unmet: { status: 400, outcome: not-applied, retry: same-write-id }
        operation-skipped: { status: 400, outcome: not-applied, retry: same-write-id }
        route-not-found: { status: 404, outcome: not-applied, retry: "no" }
        bucket-not-found: { status: 404, outcome: not-applied, retry: "no" }
        key-not-found: { status: 404, outcome: not-applied, retry: "no" }
        member-not-found: { status: 404, outcome: not-applied, retry: "no" }
        method-not-allowed: { status: 405, outcome: not-applied, retry: "no" }
        request-timeout: { status: 408, outcome: not-applied, retry: same-write-id }
        bucket-exists: { status: 409, outcome: not-applied, retry: "no" }
        bucket-removed: { status: 409, outcome: not-applied, retry: "no" }
        bucket-read-only: { status: 409, outcome: not-applied, retry: "no" }
        bucket-not-ready: { status: 409, outcome: not-applied, retry: "no" }
        mirror-not-found: { status: 404, outcome: not-applied, retry: "no" }
        mirror-refused: { status: 409, outcome: not-applied, retry: "no" }
        mirror-peer-failed: { status: 424, outcome: not-applied, retry: "no" }
        too-many-buckets: { status: 409, outcome: not-applied, retry: "no" }
        bucket-mode-unfit: { status: 409, outcome: not-applied, retry: "no" }
        members-refused: { status: 409, outcome: not-applied, retry: "no" }
        users-refused: { status: 409, outcome: not-applied, retry: "no" }
        users-changed: { status: 409, outcome: not-applied, retry: "no" }
        data-at-stake: { status: 409, outcome: not-applied, retry: "no" }
        dev-failed: { status: 409, outcome: not-applied, retry: "no" }
        profile-in-progress: { status: 409, outcome: not-applied, retry: "no" }
        upgrade-incomplete: { status: 409, outcome: not-applied, retry: "no" }
        conditional-needs-strong-bucket: { status: 409, outcome: not-applied, retry: "no" }
        condition-unmet: { status: 412, outcome: not-applied, retry: "no" }
        batch-too-large: { status: 413, outcome: not-applied, retry: "no" }
        value-too-large: { status: 413, outcome: not-applied, retry: "no" }
        uri-too-long: { status: 414, outcome: not-applied, retry: "no" }
        overloaded: { status: 429, outcome: not-applied, retry: after }
        rate-limited: { status: 429, outcome: not-applied, retry: after }
        context-invalid: { status: 400, outcome: not-applied, retry: "no" }
        cursor-invalid: { status: 400, outcome: not-applied, retry: "no" }
        changes-off: { status: 409, outcome: not-applied, retry: "no" }
        cursor-too-old: { status: 410, outcome: not-applied, retry: "no" }
        history-off: { status: 409, outcome: not-applied, retry: "no" }
        history-not-covered: { status: 410, outcome: not-applied, retry: "no" }
        session-invalid: { status: 400, outcome: not-applied, retry: "no" }
        context-required: { status: 428, outcome: not-applied, retry: "no" }
        context-too-large: { status: 409, outcome: not-applied, retry: "no" }
        too-many-siblings: { status: 409, outcome: not-applied, retry: "no" }
        counter-limit: { status: 409, outcome: not-applied, retry: "no" }
        counter-overflow: { status: 409, outcome: not-applied, retry: "no" }
        not-a-counter: { status: 409, outcome: not-applied, retry: "no" }
        increment-unknown: { status: 504, outcome: unknown, retry: "no" }
        write-id-reused: { status: 422, outcome: not-applied, retry: "no" }
        headers-too-large: { status: 431, outcome: not-applied, retry: "no" }
        internal: { status: 500, outcome: unknown, retry: same-write-id }
        unauthenticated: { status: 401, outcome: not-applied, retry: "no" }
        forbidden: { status: 403, outcome: not-applied, retry: "no" }
        write-unavailable: { status: 503, outcome: not-applied, retry: after }
        read-unavailable: { status: 503, outcome: not-applied, retry: after }
        read-unconfirmed: { status: 503, outcome: not-applied, retry: after }
        starting-or-draining: { status: 503, outcome: not-applied, retry: after }
        members-missing: { status: 503, outcome: not-applied, retry: after }
        change-unknown: { status: 504, outcome: unknown, retry: same-write-id }
        clock-unsafe: { status: 503, outcome: not-applied, retry: after }
        cut-off: { status: 503, outcome: not-applied, retry: after }
        write-unknown: { status: 504, outcome: unknown, retry: same-write-id }
        read-timeout: { status: 504, outcome: not-applied, retry: after }
        no-space: { status: 507, outcome: not-applied, retry: after }
        quota-exceeded: { status: 507, outcome: not-applied, retry: "no" }
        gateway-unavailable: { status: 502, outcome: unknown, retry: same-write-id }
        gateway-timeout: { status: 504, outcome: unknown, retry: same-write-id }
    Problem400:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties:
            {
              status: { const: 400 },
              code:
                {
                  enum:
                    [
                      request-invalid,
                      bucket-name-invalid,
                      bucket-property-invalid,
                      key-invalid,
                      parameter-invalid,
                      header-invalid,
                      digest-unmet,
                      operation-skipped,
                      context-invalid,
                      cursor-invalid,
                      session-invalid,
                    ],
                },
            }
      unevaluatedProperties: false
    Problem401:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 401 }, code: { enum: [unauthenticated] } }
      unevaluatedProperties: false
    Problem403:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 403 }, code: { enum: [forbidden] } }
      unevaluatedProperties: false
    Problem404:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties:
            {
              status: { const: 404 },
              code:
                {
                  enum:
                    [
                      route-not-found,
                      bucket-not-found,
                      key-not-found,
                      mirror-not-found,
                      member-not-found,
                    ],
                },
            }
      unevaluatedProperties: false
    Problem405:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 405 }, code: { enum: [method-not-allowed] } }
      unevaluatedProperties: false
    Problem408:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 408 }, code: { enum: [request-timeout] } }
      unevaluatedProperties: false
    Problem409:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties:
            {
              status: { const: 409 },
              code:
                {
                  enum:
                    [
                      bucket-exists,
                      bucket-removed,
                      bucket-read-only,
                      bucket-not-ready,
                      mirror-refused,
                      too-many-buckets,
                      bucket-mode-unfit,
                      members-refused,
                      users-refused,
                      users-changed,
                      data-at-stake,
                      dev-failed,
                      profile-in-progress,
                      upgrade-incomplete,
                      conditional-needs-strong-bucket,
                      changes-off,
                      history-off,
                      context-too-large,
                      too-many-siblings,
                      counter-limit,
                      counter-overflow,
                      not-a-counter,
                    ],
                },
            }
      unevaluatedProperties: false
    Problem410:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties:
            { status: { const: 410 }, code: { enum: [cursor-too-old, history-not-covered] } }
      unevaluatedProperties: false
    Problem412:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 412 }, code: { enum: [condition-unmet] } }
      unevaluatedProperties: false
    Problem413:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 413 }, code: { enum: [value-too-large, batch-too-large] } }
      unevaluatedProperties: false
    Problem414:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 414 }, code: { enum: [uri-too-long] } }
      unevaluatedProperties: false
    Problem422:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 422 }, code: { enum: [write-id-reused] } }
      unevaluatedProperties: false
    Problem424:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 424 }, code: { enum: [mirror-peer-failed] } }
      unevaluatedProperties: false
    Problem428:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 428 }, code: { enum: [context-required] } }
      unevaluatedProperties: false
    Problem429:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 429 }, code: { enum: [overloaded, rate-limited] } }
      unevaluatedProperties: false
    Problem431:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 431 }, code: { enum: [headers-too-large] } }
      unevaluatedProperties: false
    Problem500:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 500 }, code: { enum: [internal] } }
      unevaluatedProperties: false
    Problem502:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 502 }, code: { enum: [gateway-unavailable] } }
      unevaluatedProperties: false
    Problem503:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties:
            {
              status: { const: 503 },
              code:
                {
                  enum:
                    [
                      write-unavailable,
                      read-unavailable,
                      read-unconfirmed,
                      starting-or-draining,
                      members-missing,
                      clock-unsafe,
                      cut-off,
                    ],
                },
            }
      unevaluatedProperties: false
    Problem504:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties:
            {
              status: { const: 504 },
              code:
                {
                  enum:
                    [
                      change-unknown,
                      increment-unknown,
                      write-unknown,
                      read-timeout,
                      gateway-timeout,
                      read-unconfirmed,
                    ],
                },
            }
      unevaluatedProperties: false
    Problem507:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 507 }, code: { enum: [no-space, quota-exceeded] } }
      unevaluatedProperties: false
