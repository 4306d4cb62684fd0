import Foundation
import Freshet

// A token function that always has a token still fits.
let token: @MainActor () async throws -> String = { "" }
let following = follow(URL(string: "http://127.0.0.1:8080")!, topics: ["quotes/us"], token: token)

var last = TopicState()
for await state in following.states() {
  last = state
  if !state.stale && !state.loading { following.close() }
}
if !last.stale || last.count != 5 { print("the last state is not that of state()") }

var later: [TopicState] = []
for await state in following.states() {
  later.append(state)
}
if later.map(\.stale) != [true] { print("a later stream disagrees") }

let empty = follow(URL(string: "http://127.0.0.1:8080")!, topics: [])
empty.pause()
empty.resume()
empty.setKeys(["a"])
empty.refresh()
if empty.status != .ended { print("it connects without topics") }
for await state in empty.states() {
  let isMarked = state.stale || state.partial || state.loading
  if state.count != 0 || isMarked { print("the state of no topics has values or marks") }
  empty.close()
}
