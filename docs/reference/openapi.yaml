openapi: 3.0.3
info:
  title: freshet
  version: "1"
  description: >-
    The public listeners of a relay. http-api.md and the pages it links to give the semantics.
    This file leaves out the admin listener (health, metrics, reload, revocation), which has its own
    address and token; admin.md lists its routes.
servers:
  - url: http://127.0.0.1:8080
security: [{bearer: []}]

paths:
  /events/{topic}:
    parameters:
      - name: topic
        in: path
        required: true
        description: A topic name. Its slashes must not be percent-encoded; generated clients do that, so use the operations of /events for such names.
        schema: {$ref: "#/components/schemas/Topic"}
    get:
      operationId: subscribe
      summary: Subscribe to a topic, or fetch its events as JSON
      security: [{}, {bearer: []}, {query: []}]
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/last_event_id"
        - $ref: "#/components/parameters/Last-Event-ID"
        - $ref: "#/components/parameters/keys"
        - $ref: "#/components/parameters/added"
        - $ref: "#/components/parameters/every"
        - $ref: "#/components/parameters/segment"
        - $ref: "#/components/parameters/delta"
        - $ref: "#/components/parameters/control"
        - $ref: "#/components/parameters/pulse"
        - $ref: "#/components/parameters/log"
        - $ref: "#/components/parameters/partial"
        - $ref: "#/components/parameters/catch_up"
        - $ref: "#/components/parameters/move"
        - $ref: "#/components/parameters/same_origin"
        - $ref: "#/components/parameters/heartbeat"
        - $ref: "#/components/parameters/charset"
        - $ref: "#/components/parameters/format"
        - $ref: "#/components/parameters/limit"
      responses: &subscribed
        "101": {description: "With Upgrade: websocket. Each message is an Event."}
        "200": {$ref: "#/components/responses/Events"}
        "204": {description: The topics have ended and nothing is left.}
        "304": {description: The JSON response matches If-None-Match.}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: publish
      summary: Publish an event, or a stream of events
      parameters:
        - {name: id, in: query, schema: {type: string}, description: The event's id and default idempotency key.}
        - {name: event, in: query, schema: {type: string}, description: The event's type.}
        - {name: key, in: query, schema: {type: string}, description: The key whose value this event is.}
        - {name: remove, in: query, schema: {type: boolean}, description: Remove the key from the state.}
        - {name: end, in: query, schema: {type: boolean}, description: End the topic with this event.}
        - $ref: "#/components/parameters/Idempotency-Key"
        - {name: Freshet-Offset, in: header, schema: {type: integer, minimum: 0}, description: The number of events of a streaming publish that precede this body.}
      requestBody:
        content:
          text/event-stream: {}
          "*/*": {}
      responses:
        "200":
          description: A duplicate, or the acknowledgements of a streaming publish.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Receipt"}}
            application/x-ndjson: {}
        "201":
          description: Committed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Receipt"}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: end
      summary: End or erase a topic
      parameters:
        - {name: forget, in: query, schema: {type: boolean}, description: Erase the events immediately.}
      responses:
        "204": {description: Ended.}
        default: {$ref: "#/components/responses/Problem"}

  /events:
    get:
      operationId: subscribeToSeveral
      summary: Subscribe to several topics, or fetch their events as JSON
      security: [{}, {bearer: []}, {query: []}]
      parameters:
        - name: topic
          in: query
          required: true
          schema: {type: array, minItems: 1, maxItems: 32, items: {$ref: "#/components/schemas/Topic"}}
        - name: topic_order
          in: query
          description: Restores the order of the topics behind a cache that sorts the query. For each topic, its index in the sorted list.
          schema: {type: string, example: "2,0,1"}
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/last_event_id"
        - $ref: "#/components/parameters/Last-Event-ID"
        - $ref: "#/components/parameters/keys"
        - $ref: "#/components/parameters/added"
        - $ref: "#/components/parameters/every"
        - $ref: "#/components/parameters/segment"
        - $ref: "#/components/parameters/delta"
        - $ref: "#/components/parameters/control"
        - $ref: "#/components/parameters/pulse"
        - $ref: "#/components/parameters/log"
        - $ref: "#/components/parameters/partial"
        - $ref: "#/components/parameters/catch_up"
        - $ref: "#/components/parameters/move"
        - $ref: "#/components/parameters/same_origin"
        - $ref: "#/components/parameters/heartbeat"
        - $ref: "#/components/parameters/charset"
        - $ref: "#/components/parameters/format"
        - $ref: "#/components/parameters/limit"
      responses: *subscribed
    post:
      operationId: publishBatch
      summary: Publish a batch to many topics
      parameters:
        - {name: snapshot, in: query, schema: {type: boolean}, description: "The items, all keyed, are the whole state of their topics. The receipt has one result for each topic."}
        - $ref: "#/components/parameters/Idempotency-Key"
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: array, maxItems: 20000, items: {$ref: "#/components/schemas/Item"}}
          application/x-ndjson: {}
          text/event-stream: {}
      responses:
        "200":
          description: Every event was a duplicate, or a snapshot changed nothing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BatchReceipt"}}
        "201":
          description: Committed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BatchReceipt"}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: endByName
      summary: End or erase a topic that is named in the query
      parameters:
        - {name: topic, in: query, required: true, schema: {$ref: "#/components/schemas/Topic"}}
        - {name: forget, in: query, schema: {type: boolean}, description: Erase the events immediately.}
      responses:
        "204": {description: Ended.}
        default: {$ref: "#/components/responses/Problem"}

  /freshet.js:
    get:
      operationId: script
      security: []
      responses:
        "200": {description: The JavaScript client., content: {text/javascript: {}}}
  /freshet.d.ts:
    get:
      operationId: scriptTypes
      security: []
      responses:
        "200": {description: The JavaScript client's type declarations., content: {text/plain: {}}}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: A publish token or a JWT.}
    query: {type: apiKey, in: query, name: access_token, description: A JWT. Requires access.query.}

  parameters:
    from: {name: from, in: query, schema: {type: string, default: live}, description: "live, state, oldest, start, a count (-10), a duration (-5m) or a time."}
    last_event_id: {name: last_event_id, in: query, schema: {type: string}, description: Resume after this id. Overrides from.}
    Last-Event-ID: {name: Last-Event-ID, in: header, schema: {type: string}, description: Resume after this id. Overrides the query.}
    keys: {name: keys, in: query, schema: {type: string}, description: "Up to 1,000 comma-separated keys. A trailing * makes a prefix; a backslash escapes."}
    added: {name: added, in: query, schema: {type: string}, description: Those of keys whose state is sent first on a resume.}
    every: {name: every, in: query, schema: {type: string, enum: [100ms, 250ms, 500ms, 1s, 2s, 5s, 10s, 30s, 60s]}, description: Throttle and conflate.}
    segment: {name: segment, in: query, schema: {type: string, enum: [1s, 2s, 5s, 10s, 30s, 60s]}, description: Cut an SSE stream into responses that a shared cache can collapse.}
    delta: {name: delta, in: query, schema: {type: boolean}, description: "With from=state, send differences from each key's previous value."}
    control: {name: control, in: query, schema: {type: string, enum: ["on", "off", bare]}, description: Whether control events are sent.}
    pulse: {name: pulse, in: query, schema: {type: boolean}, description: Send periodic proof that the stream is current.}
    log: {name: log, in: query, schema: {type: string}, description: "With pulse, the token of the log to which the last id belongs."}
    partial: {name: partial, in: query, schema: {type: array, items: {type: string}}, description: "With pulse, the topics whose state the client knows to be partial."}
    catch_up: {name: catch_up, in: query, schema: {type: string, enum: [state]}, description: "With from=state, allow the state in place of a long replay."}
    move: {name: move, in: query, schema: {type: boolean}, description: The client takes part in planned moves.}
    same_origin: {name: same_origin, in: query, schema: {type: boolean}, description: "On a WebSocket, respond 403 instead of ignoring the page's cookies."}
    heartbeat: {name: heartbeat, in: query, schema: {type: boolean}, description: "On a WebSocket, send each heartbeat as a message too."}
    charset: {name: charset, in: query, schema: {type: string, enum: [utf-8]}, description: Name the charset in a stream's Content-Type.}
    format: {name: format, in: query, schema: {type: string, enum: [json]}, description: Respond with finite JSON instead of a stream.}
    limit: {name: limit, in: query, schema: {type: integer, minimum: 1, default: 1000}, description: Events per JSON response. A response has at most 10000.}
    Idempotency-Key: {name: Idempotency-Key, in: header, schema: {type: string, maxLength: 256}, description: Makes retries safe for two minutes.}

  responses:
    Events:
      description: A stream, or with format=json a JSON response.
      headers:
        Freshet-Partial: {schema: {type: boolean}, description: "In a JSON response or with control=off, the state is partial."}
        ETag: {schema: {type: string}, description: Of a JSON response.}
      content:
        text/event-stream: {}
        application/json: {schema: {$ref: "#/components/schemas/Page"}}
    Problem:
      description: An error (RFC 9457).
      headers:
        Retry-After: {schema: {type: integer}}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}

  schemas:
    Topic: {type: string, minLength: 1, maxLength: 256, example: scores/match-42}
    Event:
      type: object
      required: [data]
      properties:
        topic: {type: string}
        id: {type: string}
        event: {type: string}
        key: {type: string}
        remove: {type: boolean}
        delta: {type: string, enum: [fossil], description: "On a WebSocket with delta=true, data is a delta."}
        data: {type: string}
        time: {type: string, format: date-time, description: "In a JSON response, the event's commit."}
    Page:
      description: The response to format=json.
      type: object
      required: [events, id, more]
      properties:
        events: {type: array, items: {$ref: "#/components/schemas/Event"}}
        id: {type: string, description: Resumes a stream or the next JSON request.}
        more: {type: boolean}
        reset: {type: array, items: {type: string}, description: Topics whose state begins in this response.}
        partial: {type: boolean}
        truncated: {type: boolean, description: The log begins after the time in from.}
        ended: {type: boolean}
        gap: {$ref: "#/components/schemas/Gap"}
        source: {$ref: "#/components/schemas/Source"}
    Gap:
      type: object
      properties:
        topic: {type: string}
        last_event_id: {type: string}
        oldest_id: {type: string}
        reason: {type: string, enum: [unknown, evicted, lapped, origin]}
        key: {type: string, description: "From a view or a feed with patches, the only key that may be out of date; empty for none"}
        partial: {type: boolean, description: "In a view's output, whole keys may be missing"}
    Source:
      type: object
      properties:
        topic: {type: string}
        status: {type: string, enum: [down, up]}
        since: {type: string, format: date-time}
    Item:
      type: object
      required: [topic]
      properties:
        topic:
          oneOf:
            - $ref: "#/components/schemas/Topic"
            - {type: array, items: {$ref: "#/components/schemas/Topic"}}
        data: {nullable: true, description: "A string, or any JSON value, whose text is kept."}
        id: &text {oneOf: [{type: string}, {type: number}]}
        event: *text
        key: *text
        remove: {type: boolean}
        end: {type: boolean}
    Receipt:
      type: object
      required: [topic, count]
      properties:
        topic: {type: string}
        id: {type: string}
        count: {type: integer}
        duplicate: {type: boolean}
        outdated: {type: boolean, description: The event was dropped for its version.}
        incomplete: {type: string, description: The body ended inside an event.}
    BatchReceipt:
      type: object
      required: [count, results]
      properties:
        count: {type: integer}
        results: {type: array, items: {$ref: "#/components/schemas/Result"}}
        duplicate: {type: boolean}
    Result:
      type: object
      required: [topic]
      properties:
        topic: {type: string}
        id: {type: string}
        count: {type: integer, description: "Of a snapshot: the number of events committed to this topic."}
        outdated: {type: boolean, description: The event was dropped for its version.}
        item: {type: integer, description: "In an error: the item's number, from 1."}
        status: {type: integer, description: Of a failed event.}
    Problem:
      type: object
      required: [title, status, detail]
      properties:
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
        topic: {type: string}
        field: {type: string}
        limit: {type: string}
        max: {type: integer}
        prefix: {type: string, description: The topics that the limit applies to.}
        count: {type: integer}
        item: {type: integer}
        results: {type: array, items: {$ref: "#/components/schemas/Result"}}
        failed: {type: array, items: {$ref: "#/components/schemas/Result"}}
