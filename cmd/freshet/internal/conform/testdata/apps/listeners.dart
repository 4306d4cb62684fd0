import 'dart:async';

import 'package:freshet/freshet.dart';

// The VM exits only if close() has ended every timer.
Future<void> main() async {
  await pausedSubscriptionGetsOnlyTheNewest();
  await closeEndsStreamsOnTheLastState();
  await noTopicsAreEmptyAndEnded();
}

Future<void> noTopicsAreEmptyAndEnded() async {
  final following = follow('http://127.0.0.1:8080', []);
  following.pause();
  following.resume();
  following.setKeys(['a']);
  following.refresh();
  check(following.status == Status.ended, 'it connects without topics');
  final state = await following.states().first;
  final isMarked = state.stale || state.partial || state.loading;
  check(state.isEmpty && !isMarked, 'the state of no topics has values or marks');
  following.close();
}

Future<void> pausedSubscriptionGetsOnlyTheNewest() async {
  final following = follow('http://127.0.0.1:8080', ['quotes/us'], keys: ['a']);
  final got = <TopicState>[];
  final subscription = following.states().listen(got.add);
  await shows(following, 'a');
  subscription.pause();
  for (final key in ['b', 'c', 'd', 'e']) {
    following.setKeys([key]);
    await shows(following, key);
  }
  got.clear();
  subscription.resume();
  await Future<void>.delayed(Duration.zero);
  check(got.length <= 2, 'a paused subscription got ${got.length} states');
  check(got.last.containsKey('e'), 'it did not get the newest');
  following.close();
}

Future<void> closeEndsStreamsOnTheLastState() async {
  final following = follow('http://127.0.0.1:8080', ['quotes/us']);
  var isClosed = false;
  following.states().listen((state) {
    if (state.stale || state.loading) return;
    following.close();
    isClosed = true;
  });
  final last = await following.states().map((state) {
    check(!isClosed, 'a listener ran after close()');
    return state;
  }).last;
  check(last.stale && last.length == 5, 'the last state is not that of state()');
  final later = await following.states().toList();
  check(later.length == 1 && later.first.stale, 'a later stream disagrees');
}

Future<void> shows(Following following, String key) => following
    .states()
    .firstWhere((state) => state.containsKey(key) && !state.loading);

void check(bool holds, String fault) {
  if (!holds) print(fault);
}
