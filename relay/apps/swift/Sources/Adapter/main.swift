// Lets "freshet conform" drive the Swift client.
import Foundation
import Freshet

#if canImport(FoundationNetworking)
  import FoundationNetworking
#endif

struct Command: Decodable {
  let `do`, client: String
  let relay, tokenUrl: URL?
  let topics, keys: [String]?
  let delta: Bool?
  let every, silence: Int?
}

struct Greeting: Encodable {
  let ready = true
  let with = ["pulses", "every", "logout", "return"]
}

struct Report: Encodable {
  struct Topic: Encodable {
    let values: [String: String]
    let stale, partial, loading: Bool
  }

  let client, status: String
  let detail: String?
  let topics: [String: Topic]
}

func write(_ line: some Encodable) throws {
  FileHandle.standardOutput.write(try JSONEncoder().encode(line) + Data("\n".utf8))
}

func fetch(_ url: URL) async throws -> String {
  let (body, response) = try await URLSession.shared.data(from: url)
  guard (response as? HTTPURLResponse)?.statusCode == 200 else {
    throw URLError(.badServerResponse)
  }
  return String(decoding: body, as: UTF8.self)
}

func show(_ state: TopicState) -> Report.Topic {
  Report.Topic(
    values: Dictionary(uniqueKeysWithValues: state.map { ($0.key, $0.value) }),
    stale: state.stale, partial: state.partial, loading: state.loading)
}

@MainActor
func start(_ command: Command) -> Following? {
  guard let relay = command.relay, let topics = command.topics else { return nil }
  var token: (@MainActor () async throws -> String)?
  if let url = command.tokenUrl {
    token = { try await fetch(url) }
  }
  let client = follow(
    relay, topics: topics, keys: command.keys, delta: command.delta == true,
    every: command.every.map { .milliseconds($0) },
    silence: command.silence.map { .milliseconds($0) }, token: token)
  Task {
    for await _ in client.states() {
      let pairs = Set(topics).map { ($0, show(client.state($0))) }
      let shown = Dictionary(uniqueKeysWithValues: pairs)
      let status = client.status.rawValue
      try write(
        Report(client: command.client, status: status, detail: client.detail, topics: shown))
    }
  }
  return client
}

let lines = AsyncStream<String> { stream in
  Thread.detachNewThread {
    while let line = readLine() {
      stream.yield(line)
    }
    stream.finish()
  }
}

var clients: [String: Following] = [:]
try write(Greeting())
for await line in lines {
  let command = try JSONDecoder().decode(Command.self, from: Data(line.utf8))
  let client = clients[command.client]
  switch command.do {
  case "follow": clients[command.client] = start(command)
  case "setKeys": client?.setKeys(command.keys ?? [])
  case "refresh": client?.refresh()
  case "pause": client?.pause()
  case "resume": client?.resume()
  case "close": client?.close()
  default: fatalError("unknown command: \(line)")
  }
}
