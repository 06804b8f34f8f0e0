# Kept by hand; test/unit/io/http/openapi.test.ts holds it against the server: its routes, its parameters, its
# headers, and every status, each produced by a call.
openapi: 3.1.0
info:
  title: Quorate
  version: "1"
  license: { name: MIT, identifier: MIT }
  summary: A quorum-replicated key-value store.
  description: |
    What you ask of a request is a query parameter; what a version is is a header. A query parameter or a
    `KV-…` request header that is not described here is refused with 400, never ignored.

    Besides the statuses of each operation every path answers 405 `method-not-allowed` with `Allow` to other
    methods, every other path 404 `route-not-found`. Where nginx stands in front it adds 502
    `gateway-unavailable` and 504 `gateway-timeout` in the same form, and passes on alone the paths of keys,
    batches and errors.

    The headers under `x-headers-anywhere` may come with every request except a batch, so that a program can send
    them always. Where an operation does not list them they have no effect.

    Answers with a body have the headers under `x-headers-of-bodies`, which keep a browser from running a stored
    page. With `--cors-origins` a node also answers what browsers ask for pages of these origins (CORS).

    An error is a problem document (RFC 9457). Its `outcome` says whether a write may become visible, its
    `retry` what to do, and its `type` is the path that explains its code. HEAD answers like GET, without the body.

    This describes the answers of this version. Later ones may have more headers, fields and codes: ignore those that
    you do not know, and go by the status, `outcome` and `retry` of an unknown code.
x-headers-anywhere: [KV-Write-Id, KV-Attempt, KV-Context, KV-Session]
x-headers-of-bodies:
  X-Content-Type-Options: nosniff
  Content-Security-Policy: "sandbox; default-src 'none'"
  Cross-Origin-Resource-Policy: same-origin
servers:
  - url: http://127.0.0.1:7080
# Neither is needed unless the operator says so: --users, --tls-clients verified.
security:
  - {}
  - token: []
  - certificate: []
tags:
  - { name: keys, description: Values and their versions. }
  - { name: buckets, description: Properties that the keys of a bucket share. }
  - { name: members, description: The nodes that keep the keys. }
  - { name: errors, description: What their codes mean. }
  - { name: operators, description: "For monitors and operators, of one node." }
paths:
  /v1/kv/{bucket}/:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: listKeys
      tags: [keys]
      summary: A page of the bucket's keys, in byte order
      description: |
        From the first page to the last the listing has each key once that had a value all the time, and none
        whose delete was acknowledged before it began. Of keys that are written or deleted meanwhile it may have
        either. A page may have fewer keys than asked for, even none, and still have a cursor.

        With `values` each key comes with what it holds, as a read of the key would find it. Keys that have none by
        then are left out. The values of a page have 4 MiB at most, unless a single key holds more.
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Values"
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
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headKeys
      tags: [keys]
      summary: Whether they can be listed
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Values"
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
      summary: The value of a key (percent-encoded)
      description: |
        In a bucket of siblings with several versions beside each other the answer is 300 with all of them,
        or 200 if `Accept` names `application/vnd.kv.siblings+json`. With `explain` it is JSON about the
        replicas instead, and takes no parameter but `timeout`.
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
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
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headKey
      tags: [keys]
      summary: Its headers without its value; 404 with KV-Deleted for a tombstone
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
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
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    put:
      operationId: putKey
      tags: [keys]
      summary: Writes the value of a key
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
        - $ref: "#/components/parameters/Ttl"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/Context"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        description: |
          The value, any bytes, at most the bucket's `valueBytesMax`. Its `Content-Type` and `Content-Encoding`
          (printable ASCII, at most 255 characters) are stored with it and come back with it.
        content:
          "*/*": {}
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
      summary: Deletes a key; of an absent one it writes a tombstone too
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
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
  /v1/kv64/{bucket}/{key}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/Key64"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getKey64
      tags: [keys]
      summary: The value of a key (base64url)
      description: |
        In a bucket of siblings with several versions beside each other the answer is 300 with all of them,
        or 200 if `Accept` names `application/vnd.kv.siblings+json`. With `explain` it is JSON about the
        replicas instead, and takes no parameter but `timeout`.
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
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
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    head:
      operationId: headKey64
      tags: [keys]
      summary: Its headers without its value; 404 with KV-Deleted for a tombstone
      parameters:
        - $ref: "#/components/parameters/R"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Version"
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
        "414": { $ref: "#/components/responses/Problem414" }
        "429": { $ref: "#/components/responses/Problem429" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
        "503": { $ref: "#/components/responses/Problem503" }
        "504": { $ref: "#/components/responses/Problem504" }
    put:
      operationId: putKey64
      tags: [keys]
      summary: Writes the value of a key
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
        - $ref: "#/components/parameters/Ttl"
        - $ref: "#/components/parameters/WriteId"
        - $ref: "#/components/parameters/Attempt"
        - $ref: "#/components/parameters/Context"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        description: |
          The value, any bytes, at most the bucket's `valueBytesMax`. Its `Content-Type` and `Content-Encoding`
          (printable ASCII, at most 255 characters) are stored with it and come back with it.
        content:
          "*/*": {}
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
      summary: Deletes a key; of an absent one it writes a tombstone too
      parameters:
        - $ref: "#/components/parameters/W"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Durability"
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
  /v1/batch:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    post:
      operationId: batch
      tags: [keys]
      summary: Independent reads and writes, in no order and as no transaction
      description: |
        At most 256 operations and 4 MiB. The results stand in the operations' order, each with the status and
        the facts that its request alone would have had.
      parameters:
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
  /v1/changes/{bucket}:
    parameters:
      - $ref: "#/components/parameters/Bucket"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getChanges
      tags: [keys]
      summary: What has changed in a bucket since a cursor
      description: |
        For buckets whose property `changes` is `on`. Each key that changed appears at least once after its last
        change, as it is now, deletes and expired values too. There is no order between keys, and of changes in quick
        succession only the last may appear. Any node takes any cursor.

        With `Accept: text/event-stream` the answer is a stream of server-sent events without an end, which takes
        neither `limit` nor `wait` nor `timeout`. The data of each event is an item of `changes`. An event `current`
        says that nothing else had changed, and an event `problem` why the stream ends. A temporary failure is such an
        event with status 200 even at the start, because any other status closes an `EventSource` for good.
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Values"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/LastEventId"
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
      summary: Whether they can be followed
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/Limit"
        - $ref: "#/components/parameters/Values"
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/LastEventId"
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
  /v1/buckets:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    get:
      operationId: listBuckets
      tags: [buckets]
      summary: All buckets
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
      summary: Whether they can be listed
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
      summary: The properties of a bucket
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
      summary: Whether there is such a bucket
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
      summary: Creates a bucket or changes some of its properties
      parameters:
        - $ref: "#/components/parameters/BucketIfMatch"
        - $ref: "#/components/parameters/BucketIfNoneMatch"
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        description: Without one nothing is given. What is not given has its default, or stays as it is.
        content:
          "*/*":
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
      summary: Removes a bucket; its name is free again when its data has left all disks
      responses:
        "204": { $ref: "#/components/responses/Removed" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "404": { $ref: "#/components/responses/Problem404" }
        "408": { $ref: "#/components/responses/Problem408" }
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
      summary: All members, and whether they are changing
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
      summary: Whether they can be listed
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
      summary: Begins to add a member, or keeps one that is leaving
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          "*/*":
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
      summary: Begins to remove a member, or takes back one that is joining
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
      summary: The change of the cluster that is under way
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
      summary: Whether it can be shown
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
      summary: Begins to change which nodes hold which keys, or shows what that would do
      description: |
        Members join, leave, are dead for good or get another zone or weight, and buckets get another N, all in one
        change. It is added to what is under way already. Repeating it does no harm.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          "*/*":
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
      summary: Takes back the change that is under way
      description: Until its end all keys are still where they were. Without one it does nothing.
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
  /v1/upgrade/{release}:
    parameters:
      - $ref: "#/components/parameters/Release"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
      - $ref: "#/components/parameters/Timeout"
    put:
      operationId: finaliseUpgrade
      tags: [members]
      summary: Makes the upgrade to a release final, so that no member can go back
      description: All members have to run the release. `GET /v1/cluster` tells how far the upgrade is.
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
      summary: Kills, pauses, resumes or starts a node that `kv dev` runs
      description: |
        Nodes that `kv dev` has started have this path, and no others: there it is 404 like any unknown one. Each of
        them takes it for all of them, itself included, and only an operator may ask for it.
      parameters:
        - $ref: "#/components/parameters/ContentDigest"
      requestBody:
        required: true
        content:
          "*/*":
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
  /v1/errors/{code}:
    parameters:
      - $ref: "#/components/parameters/Code"
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getError
      tags: [errors]
      summary: What a code means and what to do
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
      summary: Whether there is such a code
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
      summary: The cluster as this node sees it
      responses:
        "200": { $ref: "#/components/responses/Cluster" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
    head:
      operationId: headCluster
      tags: [operators]
      summary: The same, without the body
      responses:
        "200": { $ref: "#/components/responses/Cluster" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
  /v1/nodes:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getNodes
      tags: [operators]
      summary: All nodes, as each tells of itself
      description: |
        This node asks the others, and answers within about a second, also without a quorum. The console in the browser
        lives by it.
      responses:
        "200": { $ref: "#/components/responses/Nodes" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
    head:
      operationId: headNodes
      tags: [operators]
      summary: The same, without the body
      responses:
        "200": { $ref: "#/components/responses/Nodes" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
  /livez:
    parameters:
      - $ref: "#/components/parameters/RequestId"
      - $ref: "#/components/parameters/Traceparent"
    get:
      operationId: getLiveness
      tags: [operators]
      summary: The process runs
      responses:
        "200": { $ref: "#/components/responses/Live" }
        "400": { $ref: "#/components/responses/Problem400" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
    head:
      operationId: headLiveness
      tags: [operators]
      summary: The same, without the body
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
      summary: Clients need not ask another node instead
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
      summary: The same, without the body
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
      summary: Numbers for Prometheus
      responses:
        "200": { $ref: "#/components/responses/Metrics" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
    head:
      operationId: headMetrics
      tags: [operators]
      summary: The same, without the body
      responses:
        "200": { $ref: "#/components/responses/Metrics" }
        "400": { $ref: "#/components/responses/Problem400" }
        "401": { $ref: "#/components/responses/Problem401" }
        "403": { $ref: "#/components/responses/Problem403" }
        "408": { $ref: "#/components/responses/Problem408" }
        "414": { $ref: "#/components/responses/Problem414" }
        "431": { $ref: "#/components/responses/Problem431" }
        "500": { $ref: "#/components/responses/Problem500" }
components:
  securitySchemes:
    token: { type: http, scheme: bearer, description: "Of a user, made by `kv user add`." }
    certificate:
      {
        type: mutualTLS,
        description: "Its common name is that of a user, if the node has `--users`.",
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
        The rest of the path, percent-decoded byte by byte, 1 to 1,024 bytes; slashes belong to it. A segment
        `.` or `..` and the byte NUL can only be written on `/v1/kv64`.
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
      description: As `GET /v1/cluster` names it under `upgrade`.
      schema: { type: string, pattern: "^\\d+\\.\\d+\\.\\d+" }
    Code:
      name: code
      in: path
      required: true
      description: The `code` of a problem document, or one that `kv` ends with.
      schema: { type: string, pattern: "^[a-z-]+$" }
    R:
      name: r
      in: query
      description: Replicas that must answer; the bucket's unless given. Not in buckets of mode `strong`.
      schema: { $ref: "#/components/schemas/Quorum" }
      example: quorum
    W:
      name: w
      in: query
      description: Replicas that must acknowledge; the bucket's unless given. Not in buckets of mode `strong`.
      schema: { $ref: "#/components/schemas/Quorum" }
      example: quorum
    Timeout:
      name: timeout
      in: query
      description: Milliseconds; the node's `requestTimeoutMs` unless given. More than its `requestTimeoutMaxMs` counts as that.
      schema: { type: integer, minimum: 1 }
      example: 1500
    Dead:
      name: dead
      in: query
      description: |
        The member will never come back: nobody waits for it, and nothing is copied from it. Refused with `data-at-stake`
        if acknowledged writes may be on no other member.
      schema: { type: boolean }
      example: "true"
    AcceptDataLoss:
      name: acceptDataLoss
      in: query
      description: With `dead=true`, goes on all the same.
      schema: { type: boolean }
      example: "true"
    Durability:
      name: durability
      in: query
      description: |
        Whether the write is on disk before it is acknowledged; the bucket's unless given. Not in buckets of mode
        `strong`, where it always is.
      schema: { enum: [sync, async] }
      example: async
    Ttl:
      name: ttl
      in: query
      description: Seconds until the version counts as absent; the bucket's unless given.
      schema: { type: integer, minimum: 1, maximum: 316224000 }
      example: 3600
    Version:
      name: version
      in: query
      description: One of the versions that an answer of siblings named; buckets of siblings only.
      schema: { $ref: "#/components/schemas/Dot" }
      example: 00112233445566778899aabb-1a2b3c
    Wait:
      name: wait
      in: query
      allowEmptyValue: true
      description: |
        Not to be answered before there is news, or `timeout` is over. For a key that is, with `If-None-Match`,
        something else than that, or nothing; without it any value.
      schema: { const: "" }
      example: ""
    Prefix:
      name: prefix
      in: query
      description: Only keys that begin with these bytes, percent-encoded; `+` is a space, `%2B` a plus sign.
      schema: { type: string }
      example: user/
    From:
      name: from
      in: query
      description: |
        The first page begins with this key, encoded like `prefix`, or the next one after it. It begins with the prefix.
      schema: { type: string, minLength: 1 }
      example: user/m
    Limit:
      name: limit
      in: query
      description: Most keys of the page.
      schema: { type: integer, minimum: 1, maximum: 1000, default: 1000 }
      example: 100
    Cursor:
      name: cursor
      in: query
      description: Of the page before, of the same bucket and prefix.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]+$" }
      example: AAAA
    Values:
      name: values
      in: query
      allowEmptyValue: true
      description: Each key comes with what it holds.
      schema: { const: "" }
      example: ""
    Since:
      name: since
      in: query
      description: |
        The cursor of an earlier answer for the same bucket and prefix. `now` begins with what changes from now on.
        Without it the changes begin with all keys that are there.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]+$" }
      example: now
    LastEventId:
      name: Last-Event-ID
      in: header
      description: The id of the last event that the client got. It counts more than `since`.
      schema: { type: string, pattern: "^[A-Za-z0-9_-]*$" }
    Explain:
      name: explain
      in: query
      allowEmptyValue: true
      description: |
        Empty, what each replica holds of the key (`Explanation`); `placement`, where it lives, and nobody is
        asked (`Placement`).
      schema: { enum: ["", placement] }
      example: placement
    RequestId:
      name: KV-Request-Id
      in: header
      description: Stands in the answer and in the log; one is made if it is missing or has another form.
      schema: { $ref: "#/components/schemas/RequestId" }
      example: request-17
    Traceparent:
      name: traceparent
      in: header
      description: W3C trace context. One that is malformed is ignored.
      schema: { $ref: "#/components/schemas/Traceparent" }
      example: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01
    WriteId:
      name: KV-Write-Id
      in: header
      description: |
        Identity of this logical write, the same on every attempt. The node makes one if it is missing.
      schema: { $ref: "#/components/schemas/WriteId" }
      example: import-17
    Attempt:
      name: KV-Attempt
      in: header
      description: 2 or more says that an earlier attempt of this write may have reached a node.
      schema: { type: integer, minimum: 1, maximum: 1000 }
      example: 2
    Context:
      name: KV-Context
      in: header
      description: What an answer about this very key carried; buckets of siblings only.
      schema: { $ref: "#/components/schemas/Context" }
      example: bm90LWEtY29udGV4dA
    Session:
      name: KV-Session
      in: header
      description: |
        `new`, then what the last answer carried, one request after the other: the answer shows no less than the
        session has read or written, whichever node is asked and however small R is, and what it writes to a key
        supersedes what it saw of it. What a list showed is not remembered. Not with `explain`.
      schema: { $ref: "#/components/schemas/Session" }
      example: new
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: ETags, or `*`. If one is the current one the answer is 304.
      schema: { type: string }
      example: '"none"'
    IfModifiedSince:
      name: If-Modified-Since
      in: header
      description: |
        A `Last-Modified`. If the version is no newer the answer is 304. It counts whole seconds, so that a second
        change within one goes unnoticed: prefer `If-None-Match`, beside which it does not count.
      schema: { type: string }
      example: Sun, 06 Nov 1994 08:49:37 GMT
    ContentDigest:
      name: Content-Digest
      in: header
      description: |
        A body with another digest is refused (RFC 9530: `sha-256`, `sha-512`, `sha` and `md5`; others are ignored).
        `Repr-Digest` and `Content-MD5` do the same.
      schema: { type: string }
      example: "sha-256=:RK/0qy18MlBSVnWgjwz6lZEWjP/lF5HF9bvEF8FabDg=:"
    WriteIfMatch:
      name: If-Match
      in: header
      description: |
        ETags, or `*` for any: the write takes place if the key has the version of one of them, in one step with the
        write. Buckets of mode `strong` only. `"none"` alone, which no version has, repairs the key's replicas and
        writes nothing: the answer is 412.
      schema: { type: string }
      example: '"107tdfeu0hs-170rg8p"'
    WriteIfNoneMatch:
      name: If-None-Match
      in: header
      description: |
        `*`: the write takes place if the key has no value, so that of all who try at the same time one succeeds.
        ETags: if its version has none of them. Buckets of mode `strong` only.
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
      description: The bucket must not exist, or have just these properties.
      schema: { const: "*" }
      example: "*"
  headers:
    KV-Request-Id: { required: true, schema: { $ref: "#/components/schemas/RequestId" } }
    Server-Timing:
      description: |
        Milliseconds: of the `body`'s arrival, of the wait for the replicas (`quorum`), of all (`total`). Of
        what could not be parsed there is none.
      schema: { type: string, pattern: "^((body|quorum);dur=\\d+\\.\\d, )*total;dur=\\d+\\.\\d$" }
    traceparent:
      description: The request's, if it was well-formed.
      schema: { $ref: "#/components/schemas/Traceparent" }
    KV-Write-Id: { required: true, schema: { $ref: "#/components/schemas/WriteId" } }
    KV-Quorum:
      required: true
      description: How the answer came about, a structured field (RFC 9651).
      schema: { type: string, pattern: "^needed=\\d+, acked=\\d+, epoch=\\d+$" }
      example: needed=2, acked=3, epoch=1
    KV-Context:
      description: Causal context; send it back with the write that follows. Buckets of siblings only.
      schema: { $ref: "#/components/schemas/Context" }
    KV-Session:
      description: Of a request in a session; the next one sends it back.
      schema: { $ref: "#/components/schemas/Session" }
    KV-Deleted: { description: A tombstone is known., schema: { const: "true" } }
    KV-Expires-At:
      description: The version counts as absent from then on.
      schema: { $ref: "#/components/schemas/Time" }
    ETag: { required: true, description: Strong., schema: { type: string, pattern: '^"[^"]+"$' } }
    Last-Modified:
      required: true
      schema:
        {
          type: string,
          pattern: "^[A-Z][a-z]{2}, \\d\\d [A-Z][a-z]{2} \\d{4} \\d\\d:\\d\\d:\\d\\d GMT$",
        }
    Content-Encoding: { description: As stored., schema: { type: string } }
    Vary: { required: true, schema: { const: Accept } }
    Cache-Control: { required: true, schema: { const: no-store } }
    Retry-After: { description: Seconds., schema: { type: integer, minimum: 1 } }
  responses:
    Value:
      description: |
        The value under the content type that it was stored with (`application/octet-stream` if none). With
        `explain` the headers of the version are missing.
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
        KV-Expires-At: { $ref: "#/components/headers/KV-Expires-At" }
        Content-Encoding: { $ref: "#/components/headers/Content-Encoding" }
        ETag: { description: Strong., schema: { type: string, pattern: '^"[^"]+"$' } }
        KV-Write-Id: { schema: { $ref: "#/components/schemas/WriteId" } }
        KV-Quorum: { schema: { type: string } }
        Last-Modified: { schema: { type: string } }
        Vary: { schema: { const: Accept } }
        Cache-Control: { required: true, schema: { enum: [no-cache, no-store] } }
      content:
        "*/*": {}
        application/json:
          schema:
            anyOf:
              - { $ref: "#/components/schemas/Explanation" }
              - { $ref: "#/components/schemas/Placement" }
              - description: A value that was stored as JSON.
        application/vnd.kv.siblings+json:
          schema: { $ref: "#/components/schemas/Siblings" }
    Siblings:
      description: Several versions stand beside each other
      headers:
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
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        ETag: { $ref: "#/components/headers/ETag" }
        KV-Write-Id: { $ref: "#/components/headers/KV-Write-Id" }
        KV-Quorum: { $ref: "#/components/headers/KV-Quorum" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
    DevDone:
      description: |
        It is done, or was so before. A node that was started takes requests, or needs longer than ten seconds for
        that.
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
    Removed:
      description: The bucket was removed, now or before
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
      description: One result an operation
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/BatchResults" }
    Keys:
      description: Some of the keys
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
    Changes:
      description: What has changed, and where to go on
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
      description: The members; a change goes on by itself
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Members" }
    Plan:
      description: The change of the cluster that is under way; it goes on by itself
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Plan" }
    Upgrade:
      description: It is final
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Upgrade" }
    Error:
      description: The code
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
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Nodes" }
    Live:
      description: It runs
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Cache-Control: { $ref: "#/components/headers/Cache-Control" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Live" }
    Ready:
      description: It serves
      headers:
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
        "*/*": { schema: { type: string } }
    Problem400:
      description: "Nothing was done, the request is malformed or cannot be met by any bucket"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem400" }
    Problem401:
      description: "The node has `--users`, and neither a token nor a certificate tells which of them asks"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        WWW-Authenticate:
          { description: How to prove it., schema: { const: 'Bearer realm="quorate"' } }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem401" }
    Problem403:
      description: "The node has `--users`, and this is beyond the user's role or buckets; or it has `--tls-clients verified`, and the client showed no certificate of its authority"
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
        Cache-Control: { description: Of a key without value., schema: { const: no-cache } }
        KV-Session: { $ref: "#/components/headers/KV-Session" }
        KV-Deleted: { $ref: "#/components/headers/KV-Deleted" }
        KV-Context: { $ref: "#/components/headers/KV-Context" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem404" }
    Problem408:
      description: "The request did not arrive in time; the connection ends"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem408" }
    Problem409:
      description: "The state of the cluster, bucket or key does not allow it"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem409" }
    Problem410:
      description: "What is asked for has been forgotten"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem410" }
    Problem412:
      description: "The write's precondition failed; the present ETag, if the key has a value"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        KV-Write-Id: { $ref: "#/components/headers/KV-Write-Id" }
        ETag: { description: Strong., schema: { type: string, pattern: '^"[^"]+"$' } }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem412" }
          example:
            type: /v1/errors/condition-unmet
            title: The write's precondition failed
            status: 412
            detail: the key holds "107tdfeu0hs-170rg8p"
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
      description: "The request target is too long"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem414" }
    Problem422:
      description: "The write id belongs to another write"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem422" }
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
      description: "The node is at its limit; nothing was begun"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem429" }
    Problem431:
      description: "The headers are too large; the connection ends"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem431" }
    Problem500:
      description: "A bug of the node"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem500" }
    Problem503:
      description: "Nothing was applied"
      headers:
        KV-Request-Id: { $ref: "#/components/headers/KV-Request-Id" }
        Server-Timing: { $ref: "#/components/headers/Server-Timing" }
        traceparent: { $ref: "#/components/headers/traceparent" }
        Retry-After: { $ref: "#/components/headers/Retry-After" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem503" }
    Problem504:
      description: "Not known in time; the outcome says what holds of a write"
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
      description: "No replica applied it, for lack of space"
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
      description: 1 to N, or a word.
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
      description: One version of a key; its actor and stamp.
      type: string
      pattern: "^[0-9a-f]{24}-[0-9a-z]{1,11}$"
    Time: { type: string, pattern: "^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d\\.\\d{3}Z$" }
    Mode: { enum: [lww, siblings, strong] }
    ReadRepair: { enum: [blocking, background] }
    Siblings:
      description: Every value, newest first.
      type: array
      minItems: 2
      items:
        type: object
        required: [version, value, writeId, lastModified]
        additionalProperties: false
        properties:
          version: { $ref: "#/components/schemas/Dot" }
          value:
            description: Base64. Older nodes also list deletes and what has expired, with null.
            type: [string, "null"]
            pattern: "^[A-Za-z0-9+/]*=*$"
          contentType: { type: string }
          contentEncoding: { type: string }
          writeId: { $ref: "#/components/schemas/WriteId" }
          lastModified: { $ref: "#/components/schemas/Time" }
          expiresAt: { $ref: "#/components/schemas/Time" }
    BucketProperties:
      description: "`kv bucket create --help` tells what each does."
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
        blindWrites: { enum: [overwrite, sibling, refuse] }
        siblingsMax: { type: integer, minimum: 1 }
        changes: { enum: ["off", "on"] }
        deletesKeptSeconds: { type: integer, minimum: 3600 }
    NamedBucket:
      allOf:
        - $ref: "#/components/schemas/BucketProperties"
        - required: [name, mode, n, r, w, durability, readRepair, ttlSeconds, valueBytesMax]
          properties:
            name: { type: string }
    Bucket:
      allOf:
        - $ref: "#/components/schemas/NamedBucket"
        - required: [documentVersion]
          properties:
            documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
      unevaluatedProperties: false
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
        `key` or `key64`, and of a put `value` or `value64`. All else may be left out, and means what the
        parameter or header of the request alone does.
      type: object
      required: [op]
      additionalProperties: false
      properties:
        op: { enum: [get, put, delete] }
        bucket: { type: string, default: default }
        key: { type: string }
        key64: { description: Unpadded base64url., type: string }
        r: { $ref: "#/components/schemas/Quorum", description: Of get. }
        w: { $ref: "#/components/schemas/Quorum", description: Of put and delete. }
        durability: { enum: [sync, async], description: Of put and delete. }
        ttl: { type: integer, minimum: 1, maximum: 316224000, description: Of put. }
        writeId: { $ref: "#/components/schemas/WriteId", description: Of put and delete. }
        attempt: { type: integer, minimum: 1, maximum: 1000, description: Of put and delete. }
        context: { $ref: "#/components/schemas/Context", description: Of put and delete. }
        ifMatch: { type: string, description: Of put and delete. }
        ifNoneMatch: { type: string, description: Of put and delete. }
        value: { type: string }
        value64: { description: Base64., type: string }
        contentType: { type: string, description: Of put. }
        contentEncoding: { type: string, description: Of put. }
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
              quorum:
                type: object
                required: [needed, acked, epoch]
                additionalProperties: false
                properties:
                  { needed: { type: integer }, acked: { type: integer }, epoch: { type: integer } }
              error: { $ref: "#/components/schemas/Problem" }
    Held:
      description: What a key holds; either a value or siblings.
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
        context: { $ref: "#/components/schemas/Context" }
    Keys:
      type: object
      required: [keys, cursor]
      additionalProperties: false
      properties:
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
        cursor:
          description: For the next page; null after the last one.
          type: [string, "null"]
    Changes:
      type: object
      required: [changes, cursor, current]
      additionalProperties: false
      properties:
        changes:
          description: Each key once. There may be none, and yet more behind them.
          type: array
          items:
            type: object
            unevaluatedProperties: false
            allOf: [{ $ref: "#/components/schemas/Held" }]
            oneOf: [{ required: [key] }, { required: [key64] }]
            properties:
              key: { type: string }
              key64: { description: Unpadded base64url of a key that is not UTF-8., type: string }
              deleted: { description: The key has no value any more., const: true }
              expired: { description: Its time to live is over., const: true }
        cursor: { description: For `since` of the next request., type: string }
        startCursor:
          description: Only for a request without `since`. The cursor before these changes, to resume from if only some of them were applied.
          type: string
        current: { description: Nothing else had changed by then., type: boolean }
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
        removed:
          description: Names that cannot be used again yet.
          type: array
          items: { type: string }
    DocumentVersion:
      description: Counts changes of the buckets and of the members.
      type: integer
      minimum: 1
    DevAction:
      type: object
      required: [action]
      additionalProperties: false
      properties:
        action:
          description: |
            `kill` ends the process at once, as a crash does (SIGKILL). `pause` stops it until `resume` (SIGSTOP), as
            when a machine hangs. `start` begins a new process on the data of one that has ended.
          enum: [kill, pause, resume, start]
    NewMember:
      type: object
      required: [address]
      additionalProperties: false
      properties:
        address:
          description: Where its peer port is reached.
          type: string
          example: 10.0.0.4:7180
        zone: { $ref: "#/components/schemas/Zone" }
        weight: { $ref: "#/components/schemas/Weight" }
    NewPlan:
      description: At least one change. Each member is named once.
      type: object
      additionalProperties: false
      properties:
        join:
          description: Nodes that become members; they run already.
          type: array
          items:
            type: object
            required: [id, address]
            additionalProperties: false
            properties:
              id: { type: string }
              address:
                description: Where its peer port is reached.
                type: string
                example: 10.0.0.4:7180
              zone: { $ref: "#/components/schemas/Zone" }
              weight: { $ref: "#/components/schemas/Weight" }
        leave:
          description: Members that leave once others have copied what they hold.
          type: array
          items: { type: string }
        dead:
          description: |
            Members that leave and will never come back. Nobody waits for them, and nothing is copied from them. One that
            is connected is refused.
          type: array
          items: { type: string }
        adjust:
          description: Members that get another zone or weight. What is not given stays.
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
          description: Buckets that get another N, by name. R and W follow it unless they are given.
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
          description: Goes on even if acknowledged writes are lost that only the dead members had.
          type: boolean
        dryRun:
          description: Changes nothing, and answers what would be under way.
          type: boolean
    Plan:
      type: object
      required: [documentVersion, epoch, plan]
      additionalProperties: false
      properties:
        documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
        epoch: { $ref: "#/components/schemas/Epoch" }
        plan:
          description: All that is under way, whoever asked for it; null if nothing is.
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
              description: All members now, without those that join.
              type: array
              items: { $ref: "#/components/schemas/MemberFacts" }
            to:
              description: All members afterwards.
              type: array
              items: { $ref: "#/components/schemas/MemberFacts" }
            holdings:
              description: What each member holds now and afterwards, for each N.
              type: array
              items:
                type: object
                required: [n, nextN, buckets, members]
                additionalProperties: false
                properties:
                  n: { type: integer }
                  nextN: { description: N afterwards., type: integer }
                  buckets: { type: array, items: { type: string } }
                  members:
                    type: array
                    items:
                      type: object
                      required: [id, now, next, toCopy]
                      additionalProperties: false
                      properties:
                        id: { type: string }
                        now: { description: Partitions that it holds now., type: integer }
                        next: { description: Partitions that it holds afterwards., type: integer }
                        toCopy:
                          {
                            description: Partitions that it has to copy or to compare.,
                            type: integer,
                          }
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
          description: Null unless members join or leave.
          type: [object, "null"]
          required: [stage]
          additionalProperties: false
          properties: { stage: { $ref: "#/components/schemas/TransferStage" } }
    Zone: { type: [string, "null"], pattern: "^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$" }
    Weight:
      description: Its share of the keys, compared with the other members'. 1 unless given.
      type: integer
      minimum: 1
      maximum: 100
    Epoch:
      description: Counts the steps by which keys were placed on other members.
      type: integer
      minimum: 1
    KeptPartitions:
      description: |
        Partitions that a transfer leaves where they are, because a member that is away would gain them. Each has the ids
        of all members, in the order in which they hold it.
      type: object
      additionalProperties: { type: array, items: { type: string } }
    TransferStage:
      description: |
        `planned`: it begins as soon as all members are up and have done what the last change left them to do.
        `moving`: partitions are copied to their next replicas.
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
    Nodes:
      type: object
      required: [node, nodes, dev]
      additionalProperties: false
      properties:
        node:
          description: The one that answers.
          type: string
        nodes:
          description: All members, and the nodes without data that are connected to this one.
          type: array
          items: { $ref: "#/components/schemas/NodeReport" }
        dev:
          description: The nodes that `kv dev` runs on this machine; null unless it runs these.
          type: [array, "null"]
          items:
            type: object
            required: [node, url, state]
            additionalProperties: false
            properties:
              node: { type: string }
              url: { type: string }
              state: { enum: [running, paused, ended] }
    NodeReport:
      type: object
      required: [node, state, reason, status, traffic]
      additionalProperties: false
      properties:
        node: { type: string }
        state: { enum: [ready, not-ready, unreachable] }
        reason:
          description: Why it is not ready or not reached, or why it tells no more.
          type: [string, "null"]
        status:
          description: What it tells of itself at /v1/cluster. The buckets stand only with the node that answers.
          anyOf:
            - allOf:
                - $ref: "#/components/schemas/ClusterFacts"
                - $ref: "#/components/schemas/ClusterBuckets"
              unevaluatedProperties: false
            - type: "null"
        traffic:
          anyOf: [{ $ref: "#/components/schemas/Traffic" }, { type: "null" }]
    Traffic:
      description: What clients asked of the node in the last five minutes.
      type: object
      required: [intervalMs, endedAtMs, boundsMs, samples]
      additionalProperties: false
      properties:
        intervalMs: { type: integer }
        endedAtMs:
          description: When the newest sample ended, in milliseconds since 1970.
          type: integer
        boundsMs:
          description: Upper bounds of the counts in each sample.
          type: array
          items: { type: number }
        samples:
          description: One for each interval, the oldest first.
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
                description: Requests that failed for a reason of the node or the cluster, not of the client.
                type: integer
    Latencies:
      description: How many requests took how long; one count for each bound, and one for all that were slower.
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
          description: "`coordinator`: it takes requests, and holds no keys."
          enum: [member, coordinator]
        version: { type: string }
        state: { enum: [ready, read-only, starting, draining, left] }
        access:
          description: Whom this node lets in.
          type: object
          required: [clients, users]
          additionalProperties: false
          properties:
            clients:
              description: "`verified`: clients need a certificate of the cluster's authority."
              enum: [any, verified]
            users:
              description: "The same on nodes with the same users; null: whoever asks may do anything."
              type: [string, "null"]
        epoch: { $ref: "#/components/schemas/Epoch" }
        epochHash: { $ref: "#/components/schemas/EpochHash" }
        documentVersion: { $ref: "#/components/schemas/DocumentVersion" }
        partitions: { type: integer }
        clockProblem: { type: [string, "null"] }
        clockOffsetMaxMs: { type: integer }
        cutOff:
          description: Set while the node is not ready because it is cut off from the others; what it hears of them.
          type: [string, "null"]
        diskLacks:
          description: Why this node is read-only.
          enum: [space, files, null]
        resync:
          description: Why this node's own replica answers no questions in some partitions.
          type: [object, "null"]
          required: [cause, partitions, awaited]
          additionalProperties: false
          properties:
            cause: { enum: [new, lost] }
            partitions: { type: integer }
            awaited:
              type: array
              items:
                type: object
                required: [node, what]
                additionalProperties: false
                properties: { node: { type: string }, what: { type: string } }
        damaged:
          description: A part of this node's database cannot be read, and partitions not be copied from it.
          type: boolean
        transfer:
          description: Null unless a change is under way; the ids of all members before and after it.
          type: [object, "null"]
          required: [stage, from, to, dead, kept, adjust, awaited]
          additionalProperties: false
          properties:
            stage: { $ref: "#/components/schemas/TransferStage" }
            from: { type: array, items: { type: string } }
            to: { type: array, items: { type: string } }
            dead:
              description: Those that leave and are taken for dead.
              type: array
              items: { type: string }
            kept: { $ref: "#/components/schemas/KeptPartitions" }
            adjust:
              description: Those that stay and get another zone or weight, as they will be.
              type: array
              items: { $ref: "#/components/schemas/MemberFacts" }
            awaited:
              description: Whom the present stage waits for, as far as this node can see, and why.
              type: array
              items:
                type: object
                required: [node, why]
                additionalProperties: false
                properties:
                  node: { type: string }
                  why: { enum: [unreachable, outdated, resynchronising, dropping, copying] }
        arriving:
          description: Partitions that move to this node and are not copied yet.
          type: integer
          minimum: 0
        kept: { $ref: "#/components/schemas/KeptPartitions" }
        arrivingMs:
          description: How long the copies of these partitions will take; null if that is not known.
          type: [integer, "null"]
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
              release:
                description: The release that the member runs; null if this node is not connected to it.
                type: [string, "null"]
              releaseSince:
                description: Since when no earlier release has run there; null if that is not known, or none ever did.
                anyOf: [{ $ref: "#/components/schemas/Time" }, { type: "null" }]
              state: { $ref: "#/components/schemas/MemberState" }
              reason: { type: [string, "null"] }
              refusal:
                description: Why the process at the member's address refuses the connection; null if it does not, or for another reason.
                enum: [secret, other-cluster, other-node, peer-list, null]
              suspectMs:
                description: For how long the member has been `suspect`; null if it is not.
                type: [integer, "null"]
                minimum: 0
              clockOffsetMs: { type: [integer, "null"] }
        coordinators:
          description: Nodes of that role that are connected to this one.
          type: array
          items: { type: string }
    ClusterBuckets:
      properties:
        bucketsShown:
          description: "`own`: those that the user may use."
          enum: [all, own]
        buckets:
          type: array
          items:
            allOf:
              - $ref: "#/components/schemas/BucketProperties"
              - properties:
                  name: { type: string }
                  next:
                    description: What it has after the change that is under way; absent if the same.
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
      description: How far the upgrade to the release of this node's program is.
      type: object
      required: [release, final, identity, awaited, finalAt]
      additionalProperties: false
      properties:
        release: { type: string }
        final:
          description: No earlier release than this one can join any more; null if release 0.1.0 still can.
          type: [string, "null"]
        identity:
          description: Tells this cluster from all others, whatever their names; null until it is final.
          type: [string, "null"]
          pattern: "^[0-9a-f]{16}$"
        awaited:
          description: What has to happen before the upgrade can become final; null if nothing, or if it is final.
          type: [string, "null"]
        finalAt:
          description: When it becomes final by itself; null if it does not, or not yet, or is final.
          anyOf: [{ $ref: "#/components/schemas/Time" }, { type: "null" }]
    EpochHash: { type: string, pattern: "^[0-9a-f]{8}$" }
    MemberState: { enum: [self, connected, suspect, unreachable] }
    Placement:
      description: Where a key lives.
      allOf: [{ $ref: "#/components/schemas/PlacementFacts" }]
      unevaluatedProperties: false
    PlacementFacts:
      type: object
      required: [node, partition, epoch, epochHash, mode, n, r, w, readRepair, preferenceList]
      properties:
        node: { type: string, description: The one that answers. }
        partition: { type: integer }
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
      description: What each replica holds of a key, at slightly different moments; it promises nothing.
      allOf:
        - $ref: "#/components/schemas/PlacementFacts"
        - required: [clock, newest, replicas, reads]
          properties:
            clock: { $ref: "#/components/schemas/Time" }
            newest:
              description: Versions of the merge of all answers.
              type: array
              items: { $ref: "#/components/schemas/Dot" }
            replicas:
              type: array
              items: { $ref: "#/components/schemas/ExplainedReplica" }
            reads:
              description: |
                What a read of R replicas may come to, for each R that can be asked for; null when the replicas are
                too many.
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
            bytes: { type: integer }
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
        stamp: { type: integer }
        time: { $ref: "#/components/schemas/Time" }
        counter: { type: integer }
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
      description: What holds of every problem document with this code unless it says otherwise itself.
      type: object
      required: [code, title, status, outcome, retry, doc]
      additionalProperties: false
      properties:
        code: { type: string }
        title: { type: string }
        status:
          description: Null if no node answers with it; it arises where a process starts, or in a client.
          type: [integer, "null"]
        outcome: { enum: [not-applied, unknown] }
        retry: { enum: ["no", same-write-id, after] }
        doc: { description: What it means and what to do., type: string }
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
            The precise cause of `starting-or-draining`: `starting`, `draining`, `left-cluster`, `no-majority`,
            `config-stale`, `peers-outdated` or `paused`. Absent if the node relays the error of another node.
            Later releases may add values.
          type: string
        outcome: { enum: [not-applied, unknown] }
        retry: { enum: ["no", same-write-id, after] }
        writeId: { $ref: "#/components/schemas/WriteId" }
        needed: { type: integer }
        acked: { type: integer }
        retryAfterMs: { type: integer }
        deleted: { type: boolean }
        siblings:
          description: Versions that the write would not supersede.
          type: array
          items: { $ref: "#/components/schemas/Dot" }
        etag:
          description: Of the version that the key has instead of the expected one.
          type: string
      x-error-codes:
        request-invalid: { status: 400, outcome: not-applied, retry: "no" }
        bucket-name-invalid: { status: 400, outcome: not-applied, retry: "no" }
        bucket-property-invalid: { status: 400, outcome: not-applied, retry: "no" }
        key-invalid: { status: 400, outcome: not-applied, retry: "no" }
        parameter-invalid: { status: 400, outcome: not-applied, retry: "no" }
        header-invalid: { status: 400, outcome: not-applied, retry: "no" }
        digest-unmet: { status: 400, outcome: not-applied, retry: same-write-id }
        route-not-found: { status: 404, outcome: not-applied, retry: "no" }
        bucket-not-found: { status: 404, outcome: not-applied, retry: "no" }
        key-not-found: { status: 404, outcome: not-applied, retry: "no" }
        member-not-found: { status: 404, outcome: not-applied, retry: "no" }
        method-not-allowed: { status: 405, outcome: not-applied, retry: "no" }
        request-timeout: { status: 408, outcome: not-applied, retry: same-write-id }
        bucket-exists: { status: 409, outcome: not-applied, retry: "no" }
        bucket-removed: { status: 409, outcome: not-applied, retry: "no" }
        too-many-buckets: { status: 409, outcome: not-applied, retry: "no" }
        bucket-mode-unfit: { status: 409, outcome: not-applied, retry: "no" }
        members-refused: { status: 409, outcome: not-applied, retry: "no" }
        data-at-stake: { status: 409, outcome: not-applied, retry: "no" }
        dev-failed: { status: 409, outcome: not-applied, retry: "no" }
        upgrade-incomplete: { status: 409, outcome: not-applied, retry: "no" }
        conditional-needs-strong-bucket: { status: 409, outcome: not-applied, retry: "no" }
        condition-unmet: { status: 412, outcome: not-applied, retry: "no" }
        batch-too-large: { status: 413, outcome: not-applied, retry: "no" }
        value-too-large: { status: 413, outcome: not-applied, retry: "no" }
        uri-too-long: { status: 414, outcome: not-applied, retry: "no" }
        overloaded: { status: 429, outcome: not-applied, retry: after }
        context-invalid: { status: 400, outcome: not-applied, retry: "no" }
        cursor-invalid: { status: 400, outcome: not-applied, retry: "no" }
        changes-off: { status: 409, outcome: not-applied, retry: "no" }
        cursor-too-old: { status: 410, outcome: not-applied, retry: "no" }
        session-invalid: { status: 400, outcome: not-applied, retry: "no" }
        context-required: { status: 428, outcome: not-applied, retry: "no" }
        context-too-large: { status: 409, outcome: not-applied, retry: "no" }
        too-many-siblings: { status: 409, outcome: not-applied, retry: "no" }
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
              code: { enum: [route-not-found, bucket-not-found, key-not-found, member-not-found] },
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
                      too-many-buckets,
                      bucket-mode-unfit,
                      members-refused,
                      data-at-stake,
                      dev-failed,
                      upgrade-incomplete,
                      conditional-needs-strong-bucket,
                      changes-off,
                      context-too-large,
                      too-many-siblings,
                    ],
                },
            }
      unevaluatedProperties: false
    Problem410:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 410 }, code: { enum: [cursor-too-old] } }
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
    Problem428:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 428 }, code: { enum: [context-required] } }
      unevaluatedProperties: false
    Problem429:
      allOf:
        - $ref: "#/components/schemas/Problem"
        - properties: { status: { const: 429 }, code: { enum: [overloaded] } }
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
        - properties: { status: { const: 507 }, code: { enum: [no-space] } }
      unevaluatedProperties: false
