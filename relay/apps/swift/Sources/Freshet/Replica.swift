import Foundation

/// An immutable sequence of the keys of a topic, each with its data as published.
public struct TopicState: Sequence, Sendable {
  /// Values may be out of date: there is no recent pulse for them, or their source is down.
  public internal(set) var stale = true
  /// Keys are missing: the relay has lost them, or a feed has no value for them.
  public internal(set) var partial = false
  /// The initial state, or the values of added keys, are still to come.
  public internal(set) var loading = true

  // By bytes: as strings, two Unicode spellings of a key would be equal. To the relay they are not.
  fileprivate var values: [[UInt8]: String] = [:]

  /// Creates the state from before the first connection.
  public init() {}

  public var count: Int { values.count }

  public subscript(key: String) -> String? { values[Array(key.utf8)] }

  public func makeIterator() -> some IteratorProtocol<(key: String, value: String)> {
    values.lazy.map { (String(decoding: $0.key, as: UTF8.self), $0.value) }.makeIterator()
  }
}

/// A message from the relay.
struct Message: Decodable {
  var topic, id, event, key, data, delta: String?
  var remove: Bool?
  var retry: Int64?  // in milliseconds

  /// Decodes the data of a control event, which is empty or JSON.
  func decoded<T: Decodable>(as type: T.Type) throws -> T {
    let json = data ?? ""
    return try JSONDecoder().decode(type, from: Data((json.isEmpty ? "{}" : json).utf8))
  }
}

/// The data of freshet.open, freshet.pulse, freshet.move and freshet.source.
struct Control: Decodable {
  var status, log: String?
  var time, interval, retry, `in`: Int64?  // in milliseconds
}

/// The data of freshet.state and freshet.keys.
private struct Completeness: Decodable {
  var partial, catchUp: Bool?

  enum CodingKeys: String, CodingKey {
    case partial
    case catchUp = "catch_up"
  }
}

/// The topics that a pulse names.
private struct Marks: Decodable {
  var behind, down, partial, absent: [String]?
}

/// A response to format=json.
struct Page: Decodable {
  var events: [Message]
  var id: String
  var more: Bool
  var partial, ended: Bool?
}

/// Why an attempt has failed.
struct Failure: Error, CustomStringConvertible {
  let description: String
}

/// What a client knows of its topics: rules 1, 2, 7 and 8 of "Writing a client". It does no I/O.
struct Replica {
  struct Topic {
    let name: String
    var state = TopicState()
    var isSourceDown = false
    var isBehind = false  // the relay cannot vouch for it
    var hasAbsentKey = false  // a feed has no value for a key that the filter names
    var hasEnded = false  // this connection has said so
    var owesKeys = false  // it has yet to confirm the filter in force
    var oldKeys: Set<[UInt8]>?  // from before a catch-up, and not sent since; nil outside of one

    fileprivate mutating func endCatchUp() {
      for key in oldKeys ?? [] { state.values[key] = nil }
      oldKeys = nil
    }
  }

  private(set) var topics: [Topic]
  /// Where to resume, or nil to start with snapshots. It is valid only with the values.
  private(set) var id: String?
  /// Identifies the log that the id belongs to.
  private(set) var log: String?
  private var filter: Filter?  // in force; nil for all keys
  private var nextFilter: Filter?  // waits for its turn
  private var hasAllKeys = false  // a snapshot was complete, and none has cleared a map since
  private var hasPulses = false

  init(topics: [String], keys: [String]?) {
    var seen = Set<[UInt8]>()  // by bytes, as the relay compares names
    let distinct = topics.filter { seen.insert(Array($0.utf8)).inserted }
    self.topics = distinct.map { Topic(name: $0) }
    filter = keys.map(Filter.init)
  }

  private var isChangingKeys: Bool { nextFilter != nil || topics.contains(where: \.owesKeys) }

  var isInSnapshot: Bool { id?.contains("~state") ?? true }

  var isLoading: Bool { id == nil || !hasAllKeys || isChangingKeys }

  var hasEnded: Bool { topics.allSatisfy(\.hasEnded) }

  /// Whether only a new connection can complete a change of the filter.
  var needsSnapshot: Bool { topics.contains { $0.hasEnded && ($0.owesKeys || nextFilter != nil) } }

  /// The URL's parameter "keys", or nil for none.
  var keysParameter: String? { filter?.escaped(also: ",").joined(separator: ",") }

  /// Applies a message. If that throws, its id has not been taken.
  mutating func apply(_ message: Message) throws {
    if message.event == "freshet.open" {
      applyOpen(try message.decoded(as: Control.self))
    } else if message.event == "freshet.pulse" {
      log = try message.decoded(as: Control.self).log ?? log
      applyMarks(try message.decoded(as: Marks.self))
    } else if let index = topics.firstIndex(where: { $0.name == message.topic }) {
      if let key = message.key {
        try applyValue(message, key: Array(key.utf8), to: index)
      } else {
        try applyControl(message, to: index)
      }
    }
    if id == nil { hasAllKeys = false }
    id = message.id ?? id
    if !isInSnapshot { endSnapshot() }
  }

  private mutating func beginSnapshot(_ data: Completeness, of index: Int) {
    topics[index].state.partial = data.partial == true
    let keepsValues = data.catchUp == true
    if !keepsValues { hasAllKeys = false }
    topics[index].oldKeys = keepsValues ? Set(topics[index].state.values.keys) : nil
    if !keepsValues { topics[index].state.values = [:] }
  }

  private mutating func endSnapshot() {
    hasAllKeys = true
    guard !hasPulses else { return }
    for index in topics.indices { topics[index].endCatchUp() }
  }

  /// Forgets all that the relay has sent.
  mutating func discard() {
    topics = topics.map { Topic(name: $0.name) }
    id = nil
    log = nil
  }

  /// Replaces all values with those of a whole snapshot.
  mutating func replace(with pages: [Page]) throws {
    discard()
    for index in topics.indices {
      topics[index].state.partial = pages.contains { $0.partial == true }  // it names no topic
    }
    for message in pages.flatMap(\.events) {
      try apply(message)
    }
    id = pages.last?.id
    hasAllKeys = true
  }

  private mutating func applyOpen(_ data: Control) {
    log = data.log ?? log
    hasPulses = data.interval != nil
    guard !hasPulses else { return }
    // No pulse will clear these. The relay repeats an outage, but not a recovery.
    for index in topics.indices {
      topics[index].isSourceDown = false
      topics[index].isBehind = false
      topics[index].hasAbsentKey = false
    }
  }

  private mutating func applyMarks(_ marks: Marks) {
    for (index, topic) in topics.enumerated() where !topic.hasEnded {
      topics[index].isBehind = marks.behind?.contains(topic.name) == true
      if !topics[index].isBehind {
        topics[index].isSourceDown = false
        topics[index].state.partial = false
        topics[index].endCatchUp()
      }
      if marks.down?.contains(topic.name) == true { topics[index].isSourceDown = true }
      if marks.partial?.contains(topic.name) == true { topics[index].state.partial = true }
      topics[index].hasAbsentKey = marks.absent?.contains(topic.name) == true
    }
  }

  private mutating func applyValue(_ message: Message, key: [UInt8], to index: Int) throws {
    guard filter?.selects(key) ?? true else { return }  // it was under way when the filter changed
    var value: String? = message.data ?? ""
    if message.remove == true {
      value = nil
    } else if message.delta != nil {
      value = try applyDelta(message.data ?? "", to: topics[index].state.values[key] ?? "")
    }
    topics[index].state.values[key] = value
    topics[index].oldKeys?.remove(key)
  }

  private mutating func applyControl(_ message: Message, to index: Int) throws {
    func isPartial() throws -> Bool { try message.decoded(as: Completeness.self).partial == true }
    switch message.event {
    case "freshet.state":
      beginSnapshot(try message.decoded(as: Completeness.self), of: index)
    case "freshet.keys":
      if try isPartial() { topics[index].state.partial = true }
      topics[index].owesKeys = false
    case "freshet.source":
      topics[index].isSourceDown = try message.decoded(as: Control.self).status == "down"
    case "freshet.end":
      topics[index].hasEnded = true
      topics[index].endCatchUp()
      topics[index].hasAbsentKey = false
    default:
      break
    }
  }

  /// Reports whether a filter has an entry that the newest one lacks.
  func addsKeys(_ keys: [String]) -> Bool {
    guard let newest = nextFilter ?? filter else { return true }
    return !Set(newest.entries).isSuperset(of: Filter(keys).entries)
  }

  /// Queues a filter, and reports whether it differs from the one in force.
  mutating func setKeys(_ keys: [String]) -> Bool {
    let wanted = Filter(keys)
    nextFilter = wanted == filter ? nil : wanted
    return nextFilter != nil
  }

  /// Puts the queued filter in force if it is its turn, and returns the message for it.
  mutating func startKeyChange() throws -> String? {
    guard let next = nextFilter, !topics.contains(where: \.owesKeys) else { return nil }
    take(next)
    for index in topics.indices {
      topics[index].owesKeys = true
    }
    return String(decoding: try JSONEncoder().encode(["keys": next.escaped()]), as: UTF8.self)
  }

  /// Notes that there is no connection. An unfinished change of the filter then needs snapshots.
  mutating func disconnect() {
    if isChangingKeys {
      id = nil
      log = nil
    }
    for index in topics.indices {
      topics[index].owesKeys = false
      topics[index].hasEnded = false
    }
    if let nextFilter { take(nextFilter) }
  }

  private mutating func take(_ next: Filter) {
    filter = next
    nextFilter = nil
    for index in topics.indices {
      topics[index].state.values = topics[index].state.values.filter { next.selects($0.key) }
    }
  }
}

/// A list of keys in UTF-8, in which a trailing "*" makes a prefix.
private struct Filter: Equatable {
  private static let star = UInt8(ascii: "*")
  private static let backslash = UInt8(ascii: "\\")
  let entries: [[UInt8]]

  init(_ keys: [String]) {
    entries = keys.map { Array($0.utf8) }
  }

  func selects(_ key: [UInt8]) -> Bool {
    entries.contains { $0.last == Self.star ? key.starts(with: $0.dropLast()) : key == $0 }
  }

  /// Escapes backslashes, each "*" that does not make a prefix, and the given ASCII characters.
  func escaped(also special: String = "") -> [String] {
    entries.map { entry in
      var bytes: [UInt8] = []
      for (index, byte) in entry.enumerated() {
        let isInnerStar = byte == Self.star && index < entry.count - 1
        if isInnerStar || byte == Self.backslash || special.utf8.contains(byte) {
          bytes.append(Self.backslash)
        }
        bytes.append(byte)
      }
      return String(decoding: bytes, as: UTF8.self)
    }
  }
}

private let digits = Array("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz~".utf8)

/// Applies a delta in Fossil's format. It throws unless the result has the right checksum.
private func applyDelta(_ delta: String, to base: String) throws -> String {
  let source = Array(base.utf8)
  var commands = Array(delta.utf8)[...]
  var result: [UInt8] = []
  var number: UInt32 = 0
  var length: UInt32 = 0
  while let command = commands.popFirst() {
    if let digit = digits.firstIndex(of: command) {
      number = number &* 64 &+ UInt32(digit)
      continue
    }
    switch Unicode.Scalar(command) {
    case "\n":
      break
    case "@":
      length = number
    case "," where UInt64(number) + UInt64(length) <= source.count:
      result += source[Int(number)...].prefix(Int(length))
    case ":" where number <= commands.count:
      result += commands.prefix(Int(number))
      commands.removeFirst(Int(number))
    case ";" where number == checksum(result):
      return String(decoding: result, as: UTF8.self)
    default:
      commands.removeAll()
    }
    number = 0
  }
  throw Failure(description: "a delta does not fit the value that it is for")
}

private func checksum(_ bytes: [UInt8]) -> UInt32 {
  var sum: UInt32 = 0
  for (index, byte) in bytes.enumerated() {
    sum &+= UInt32(byte) << (24 - 8 * (index % 4))
  }
  return sum
}
