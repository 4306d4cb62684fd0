import Foundation

#if canImport(FoundationNetworking)
  import FoundationNetworking
#endif

/// Connects to a relay, and follows up to 32 topics until `close()`.
///
/// - Parameters:
///   - relay: An http or https URL, such as `https://relay.example`.
///   - topics: The names of the topics. With none, the status is `ended`.
///   - keys: Up to 1,000 keys, where a trailing `*` makes a prefix, or nil for all.
///   - delta: Whether to ask for each value as the difference from the last one.
///   - every: Asks for only the latest value of each key per interval, such as 500 ms or 2 s.
///   - silence: How long a connection may be silent at first. By default the relay's pulses decide.
///   - session: The session that makes the connections.
///   - token: Gets a new token whenever one is needed, or nil if the user is logged out.
/// - Returns: The subscription.
@MainActor
public func follow(
  _ relay: URL,
  topics: [String],
  keys: [String]? = nil,
  delta: Bool = false,
  every: Duration? = nil,
  silence: Duration? = nil,
  session: URLSession = URLSession(configuration: .default),
  token: (@MainActor () async throws -> String?)? = nil
) -> Following {
  precondition(["http", "https"].contains(relay.scheme), "relay must be an http or https URL")
  precondition(every.map { $0 > .zero } ?? true, "every must be positive")
  precondition(silence.map { $0 > .zero } ?? true, "silence must be positive")
  let options = Options(relay: relay, delta: delta, every: every, session: session, token: token)
  let following = Following(options, Replica(topics: topics, keys: keys), Silence(chosen: silence))
  if keys != nil { following.awaitNewKeys() }
  following.refresh()
  return following
}

private let endReason = "the topic has ended"

/// How long a feed may take to bring a key's first value.
private let newKeyTime = Duration.seconds(5)

/// Foundation's default, 1 MiB, is below the largest event.
private let maximumMessageSize = 64 << 20

/// Decodes the messages of one connection.
///
/// Foundation on Linux delivers each read from the network as a message, so it is joined here. No
/// proper prefix of a JSON object is valid JSON. If the pieces never become valid, the timer of
/// rule 5 ends the connection.
private struct MessageReader {
  private var pieces = Data()

  /// Returns the message that a text completes, or nil if more is to come.
  mutating func read(_ text: String) throws -> Message? {
    pieces.append(contentsOf: text.utf8)
    do {
      let message = try JSONDecoder().decode(Message.self, from: pieces)
      pieces = Data()
      return message
    } catch {
      #if canImport(FoundationNetworking)
        if pieces.count < maximumMessageSize { return nil }
      #endif
      throw error
    }
  }
}

private struct Options {
  let relay: URL
  let delta: Bool
  let every: Duration?
  let session: URLSession
  let token: (@MainActor () async throws -> String?)?
}

/// Keeps the latest value of each key of some topics, and says when they may be wrong. Rules are
/// those of "Writing a client".
@MainActor
public final class Following {
  /// The status of the connection. `refused` is final, until `refresh()`.
  public enum Status: String, Sendable {
    case waiting, live, ended, refused
  }

  public var status: Status { isMoving ? .live : phase }
  /// Why the status is `waiting` or `refused`, if that is known.
  public private(set) var detail: String?

  private let options: Options
  private var replica: Replica
  private var proof = Proof()
  private var backoff = Backoff()
  private var phase = Status.waiting  // the status, but for a move
  private var silence: Silence
  private var listeners: [UUID: (topic: String?, stream: AsyncStream<TopicState>.Continuation)] =
    [:]
  private var notification: Task<Void, any Error>?
  private var attempt: Task<Void, any Error>?  // from the wait before a connection to its end
  private var watchdog: Task<Void, any Error>?
  private var expiry: Task<Void, any Error>?  // notifies when the proof runs out
  private var newKeys: Task<Void, any Error>?  // not nil while an absent key counts as loading
  private var socket: URLSessionWebSocketTask?
  private var hiddenReason = ""  // of the last close whose code Foundation has hidden
  private var token: String?
  private var isLoggedIn = false  // the token function's last result was a token
  private var isMoving = false  // the relay has sent it on, and it is live while it has proof
  private var wasForbidden = false  // the relay's last answer was 4403
  private var wasUnauthorized = false  // the last attempt got 4401, and none has opened since
  private var isPaused = false
  private var isClosed = false

  fileprivate init(_ options: Options, _ replica: Replica, _ silence: Silence) {
    self.options = options
    self.silence = silence
    self.replica = replica
  }

  private var isOver: Bool { status == .ended || status == .refused }

  /// Returns the state of a followed topic, by default the first.
  public func state(_ topic: String? = nil) -> TopicState {
    if topic == nil && replica.topics.isEmpty {
      var empty = TopicState()
      empty.stale = false
      empty.loading = false
      return empty
    }
    guard let known = replica.topics.first(where: { topic == nil || $0.name == topic }) else {
      preconditionFailure("\(topic ?? "") is not followed")
    }
    // Rule 3.
    var state = known.state
    switch status {
    case .live:
      let isUnproven = known.isBehind || known.oldKeys != nil || proof.isMissing
      state.stale = !known.hasEnded && (known.isSourceDown || isUnproven)
    case .ended:
      state.stale = false
    case .waiting, .refused:
      state.stale = true
    }
    let awaitsFirstValue = known.hasAbsentKey && state.count == 0 && newKeys != nil && !isOver
    state.partial = state.partial || (known.hasAbsentKey && !awaitsFirstValue)
    state.loading = (!isOver && replica.isLoading) || awaitsFirstValue
    return state
  }

  /// Yields `state(topic)` at once, and after any topic or the status has changed, at most every
  /// 16 ms. A slow reader gets only the newest. At `close()` it yields the last state, and ends.
  public func states(_ topic: String? = nil) -> AsyncStream<TopicState> {
    AsyncStream(bufferingPolicy: .bufferingNewest(1)) { stream in
      stream.yield(state(topic))
      guard !isClosed else { return stream.finish() }
      let id = UUID()
      listeners[id] = (topic, stream)
      stream.onTermination = { _ in
        Task { @MainActor in self.listeners[id] = nil }
      }
    }
  }

  /// Replaces the key filter. Added keys get their current value.
  public func setKeys(_ keys: [String]) {
    if replica.addsKeys(keys) { awaitNewKeys() }
    let differs = replica.setKeys(keys)
    if phase == .live {
      changeKeys()
    } else if differs && status != .refused {
      reconnect()
    }
    changed()
  }

  /// Continues with a new token, also after `refused`. Call it when the plan or user has changed.
  public func refresh() {
    token = nil
    wasForbidden = false
    reconnect()
    if isPaused && isLoggedIn && !isClosed {
      attempt = Task { try await logIn() }  // only to notice a logout
    }
  }

  /// Disconnects and keeps the values, as stale. Call it when the app enters the background.
  public func pause() {
    isPaused = true
    proof.drop()
    if !isOver { disconnect(.waiting) }
  }

  /// Connects anew at once, unless over. Call it in the foreground, and on another network.
  public func resume() {
    isPaused = false
    if !isOver { reconnect() }
  }

  /// Disconnects for good, and ends the streams of `states()`.
  public func close() {
    isClosed = true
    pause()
    expiry?.cancel()
    newKeys?.cancel()
    for listener in listeners.values {
      listener.stream.yield(state(listener.topic))
      listener.stream.finish()
    }
  }

  /// Runs a step that changes no value, and notifies if it changes a mark.
  private func changeMarks(_ step: () throws -> Void) rethrows {
    func marks() -> [[Bool]] {
      replica.topics.map { state($0.name) }.map { [$0.stale, $0.partial, $0.loading] }
    }
    let before = marks()
    try step()
    if marks() != before { changed() }
  }

  fileprivate func awaitNewKeys() {
    newKeys?.cancel()
    newKeys = Task {
      try await Task.sleep(for: newKeyTime)
      try Task.checkCancellation()
      changeMarks { newKeys = nil }
    }
  }

  private func changed() {
    guard notification == nil else { return }
    notification = Task {
      try await Task.sleep(for: .milliseconds(16))
      notification = nil
      for listener in listeners.values {
        listener.stream.yield(state(listener.topic))
      }
    }
  }

  private func disconnect(_ next: Status) {
    attempt?.cancel()
    watchdog?.cancel()
    socket?.cancel(with: .goingAway, reason: nil)
    socket = nil
    replica.disconnect()
    phase = next
    isMoving = false
    changed()
  }

  private func reconnect(after delay: Duration = .zero, withOrigin: Bool = true) {
    if replica.topics.isEmpty {
      phase = .ended
      return
    }
    disconnect(.waiting)
    guard !isPaused && !isClosed else { return }
    attempt = Task {
      try await Task.sleep(for: delay)
      try Task.checkCancellation()
      do {
        try await connect(withOrigin: withOrigin)
      } catch {
        try Task.checkCancellation()
        failed(error, withOrigin: withOrigin)
      }
    }
  }

  /// Reconnects, and keeps the proof.
  private func move(after delay: Duration) {
    reconnect(after: delay)
    isMoving = proof.remaining > .zero
  }

  /// Runs one connection to its end. Once its task is canceled, it has no effect.
  private func connect(withOrigin: Bool) async throws {
    watch()
    if token == nil { try await logIn() }
    if replica.id == nil { proof.drop() }
    proof.requested()
    let socket = options.session.webSocketTask(with: try handshake(withOrigin: withOrigin))
    socket.maximumMessageSize = maximumMessageSize
    self.socket = socket
    socket.resume()
    var reader = MessageReader()
    do {
      while true {
        let frame = try await socket.receive()
        try Task.checkCancellation()
        if case .string(let text) = frame, let message = try reader.read(text) {
          try receive(message)
          if !Task.isCancelled { watch() }
        }
      }
    } catch {
      try Task.checkCancellation()
      guard socket.closeReason == Data(endReason.utf8), !replica.hasEnded else { throw error }
      try await fetchLastValues()
    }
  }

  private func logIn() async throws {
    let result = try await options.token?() ?? ""
    try Task.checkCancellation()
    let fresh = result.trimmingCharacters(in: .whitespacesAndNewlines)
    guard fresh.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
      throw Failure(description: "a token must be printable ASCII")
    }
    if isLoggedIn && fresh.isEmpty {
      replica.discard()
      changed()
    }
    isLoggedIn = !fresh.isEmpty
    token = isLoggedIn ? fresh : nil
  }

  /// Gets the state of ended topics as JSON pages. Foundation may drop the messages that come just
  /// before a close, and would do so again on the next connection.
  private func fetchLastValues() async throws {
    socket = nil
    phase = .waiting
    isMoving = false
    replica.disconnect()
    changed()
    var pages: [Page] = []
    repeat {
      watch()
      let request = try request(options.relay.scheme, ["format=json"], after: pages.last?.id)
      let (body, _) = try await options.session.data(for: request)
      try Task.checkCancellation()
      pages.append(try JSONDecoder().decode(Page.self, from: body))
    } while pages.last?.more == true
    guard pages.last?.ended == true else { throw Failure(description: "a topic has continued") }
    try replica.replace(with: pages)
    closed(code: 1000, reason: endReason)
  }

  private func handshake(withOrigin: Bool) throws -> URLRequest {
    let scheme = options.relay.scheme == "https" ? "wss" : "ws"
    var features = ["heartbeat=true", "pulse=true", "move=true"]
    if options.delta { features.append("delta=true") }
    if let every = options.every.map(milliseconds) {
      features.append(every % 1000 == 0 ? "every=\(every / 1000)s" : "every=\(every)ms")
    }
    if replica.id != nil {
      features.append("catch_up=state")
      if let log = replica.log { features.append(parameter("log", log)) }
      features += replica.topics.filter(\.state.partial).map { parameter("partial", $0.name) }
    }
    var request = try request(scheme, features, after: replica.id)
    #if canImport(FoundationNetworking)
      request.setValue("Upgrade", forHTTPHeaderField: "Connection")  // or it sends keep-alive
    #endif
    if withOrigin {
      request.setValue(origin(scheme).string, forHTTPHeaderField: "Origin")
    }
    return request
  }

  private func origin(_ scheme: String?) -> URLComponents {
    var origin = URLComponents()
    origin.scheme = scheme
    origin.host = URLComponents(url: options.relay, resolvingAgainstBaseURL: true)?.host
    origin.port = options.relay.port
    return origin
  }

  private func request(_ scheme: String?, _ extra: [String], after id: String?) throws -> URLRequest
  {
    var query = replica.topics.map { parameter("topic", $0.name) } + ["from=state"] + extra
    if let keys = replica.keysParameter { query.append(parameter("keys", keys)) }
    if let id { query.append(parameter("last_event_id", id)) }
    var parts = origin(scheme)
    parts.path = URLComponents(url: options.relay, resolvingAgainstBaseURL: true)?.path ?? ""
    if !parts.path.hasSuffix("/events") {
      parts.path = options.relay.appendingPathComponent("events").path
    }
    parts.percentEncodedQuery = query.joined(separator: "&")
    guard let url = parts.url else { throw URLError(.badURL) }

    var request = URLRequest(url: url, cachePolicy: .reloadIgnoringLocalCacheData)
    if let token { request.setValue("Bearer \(token)", forHTTPHeaderField: "Authorization") }
    return request
  }

  /// Restarts the timer of rule 5.
  private func watch() {
    watchdog?.cancel()
    let isOpen = phase == .live
    let limit = silence.limit(proof, isOpen: isOpen)
    watchdog = Task {
      try await Task.sleep(for: limit)
      try Task.checkCancellation()
      silence.exceeded(limit, isOpen: isOpen)
      closed(code: 1006, reason: "no message for \(milliseconds(limit)) ms")
    }
  }

  private func receive(_ message: Message) throws {
    switch message.event {
    case "freshet.open":
      try receiveOpen(message)
    case "freshet.pulse":
      try changeMarks { try receivePulse(message) }
    case "freshet.heartbeat":
      silence.reset()
    case "freshet.move":
      move(after: .milliseconds(try message.decoded(as: Control.self).in ?? 0))
    case "freshet.error":
      reconnect()  // the relay has rejected the filter, and will say why
    default:
      try receiveEvent(message)
    }
  }

  private func receiveOpen(_ message: Message) throws {
    let data = try message.decoded(as: Control.self)
    proof.opened(data)
    backoff.opened(drawn: message.retry, least: data.retry)
    phase = .live
    isMoving = false
    detail = nil
    wasForbidden = false
    wasUnauthorized = false
    try receiveEvent(message)
  }

  private func receivePulse(_ message: Message) throws {
    try proof.pulsed(message.decoded(as: Control.self))
    try replica.apply(message)
    if !proof.isMissing && !replica.isInSnapshot { silence.reset() }
    expiry?.cancel()
    expiry = Task {
      try await Task.sleep(for: proof.remaining)
      try Task.checkCancellation()
      isMoving = false
      changed()
    }
    if proof.isOverdue && !replica.isInSnapshot { reconnect() }
  }

  private func receiveEvent(_ message: Message) throws {
    try replica.apply(message)
    // Some values may follow the snapshot, with the log.
    if message.event == "freshet.state" { proof.drop() }
    // Without pulses, a busy connection has no heartbeats either.
    if proof.bound == nil && message.key != nil && !replica.isInSnapshot { silence.reset() }
    changeKeys()
    changed()
  }

  private func changeKeys() {
    guard !replica.needsSnapshot else { return reconnect() }
    guard let message = try? replica.startKeyChange() else { return }
    Task { [socket] in try await socket?.send(.string(message)) }  // receive() sees a failure too
  }

  /// Finds the close code of a connection.
  ///
  /// `CloseCode` has no case for 4401 and the like, and Foundation may give 1003 or 1005 instead.
  /// The same request without an Origin then gets the refusal as an HTTP status.
  private func failed(_ error: any Error, withOrigin: Bool) {
    let code = socket?.closeCode ?? .invalid
    let reason = String(decoding: socket?.closeReason ?? Data(), as: UTF8.self)
    let isCodeHidden = code == .unsupportedData || code == .noStatusReceived
    let response = socket?.response as? HTTPURLResponse
    let contentType = response?.value(forHTTPHeaderField: "Content-Type") ?? ""
    if isCodeHidden && withOrigin {
      hiddenReason = reason
      detail = CloseReason(reason).explanation
      proof.drop()
      reconnect(withOrigin: false)
    } else if isCodeHidden {
      // Its retry=N may be that of a 4401.
      closed(code: 1006, reason: CloseReason(reason).explanation ?? "")
    } else if let response, !withOrigin, contentType.hasPrefix("application/problem+json") {
      let isRefusal = [400, 401, 403, 404, 410].contains(response.statusCode)
      closed(code: isRefusal ? 4000 + response.statusCode : 1013, reason: hiddenReason)
    } else {
      closed(code: code.rawValue, reason: reason.isEmpty ? "\(error)" : reason)
    }
  }

  /// Decides what follows the end of an attempt: rules 4 and 6.
  private func closed(code: Int, reason: String) {
    let parsed = CloseReason(reason)
    if let delay = parsed.move { return move(after: delay) }  // freshet.move was dropped
    let isUnexplained = parsed.retry == nil && code != 1000 && code < 4400
    if isMoving && isUnexplained && backoff.mayRepeatMove {
      return move(after: backoff.afterFailedMove())
    }
    detail = parsed.explanation ?? "the connection was closed with code \(code)"
    proof.drop()
    let needsToken = code == 4401 || (code == 4403 && !wasForbidden)
    if needsToken { backoff.forgetTurn() }
    let delay = backoff.afterFailure(wasLive: phase == .live)
    let isRepeated = wasUnauthorized
    wasUnauthorized = code == 4401
    if code == 1000 && reason == endReason {
      detail = nil
      replica.needsSnapshot ? reconnect() : disconnect(.ended)
    } else if needsToken && isLoggedIn {
      token = nil
      wasForbidden = code == 4403
      if wasForbidden {
        reconnect(after: max(delay, .seconds(1)))  // a revocation covers the rest of its second
      } else {
        reconnect(after: isRepeated ? delay : .zero)
      }
    } else if (4400..<4500).contains(code) {
      disconnect(.refused)
      if code == 4401 || code == 4403 { replica.discard() }  // they may be another user's
    } else {
      reconnect(after: parsed.retry ?? delay)
    }
  }
}

/// The parts of a close reason such as "retry=2500 the relay is draining".
private struct CloseReason {
  var retry, move: Duration?
  var explanation: String?

  init(_ reason: String) {
    var rest = reason[...]
    func takeDelay(_ prefix: String) -> Duration? {
      guard rest.hasPrefix(prefix) else { return nil }
      let text = rest.dropFirst(prefix.count)
      rest = text.drop(while: \.isNumber).drop(while: \.isWhitespace)
      return Int32(text.prefix(while: \.isNumber)).map { .milliseconds($0) }
    }
    retry = takeDelay("retry=")
    move = takeDelay("move=")
    explanation = rest.isEmpty ? nil : String(rest)
  }
}

private func milliseconds(_ duration: Duration) -> Int64 {
  Int64((duration / .milliseconds(1)).rounded())
}

/// URLQueryItem would leave "+" as it is, which the relay reads as a space.
private func parameter(_ name: String, _ value: String) -> String {
  let plain = CharacterSet.urlQueryAllowed.subtracting(CharacterSet(charactersIn: "+&=;"))
  return "\(name)=\(value.addingPercentEncoding(withAllowedCharacters: plain) ?? "")"
}
