import freshet.Following;
import java.util.Arrays;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import okhttp3.OkHttpClient;

public class Listeners {
  static final String RELAY = "http://127.0.0.1:8080";

  public static void main(String[] arguments) throws Exception {
    noListenerRunsAfterClose();
    followersLeaveTheDispatcherToTheApp();
    noTopicsAreEmptyAndEnded();
    // The JVM exits only if close() has ended every thread.
  }

  static void noListenerRunsAfterClose() throws Exception {
    AtomicBoolean isClosed = new AtomicBoolean();
    CountDownLatch notified = new CountDownLatch(1);
    Following following = new Following.Builder(new OkHttpClient(), RELAY)
        .executor(notification -> {
          notification.run();
          notified.countDown();
        })
        .follow("quotes/us");
    synchronized (following) { // so that the first notification is for both
      following.subscribe(state -> {
        following.close();
        isClosed.set(true);
      });
      following.subscribe(state -> check(!isClosed.get(), "a listener ran after close()"));
    }
    check(notified.await(1, TimeUnit.MINUTES), "no listener ran");
  }

  static void followersLeaveTheDispatcherToTheApp() throws Exception {
    OkHttpClient http = new OkHttpClient();
    Following[] all = new Following[http.dispatcher().getMaxRequests() + 1];
    CountDownLatch live = new CountDownLatch(all.length);
    for (int i = 0; i < all.length; i++) {
      AtomicBoolean wasLive = new AtomicBoolean();
      all[i] = new Following.Builder(http, RELAY).follow("quotes/us");
      all[i].subscribe(state -> {
        if (!state.stale && !wasLive.getAndSet(true)) {
          live.countDown();
        }
      });
    }
    check(live.await(1, TimeUnit.MINUTES), "not every follower became live");
    check(http.dispatcher().runningCallsCount() == 0, "followers use the app's dispatcher");
    for (Following following : all) {
      following.close();
    }
  }

  static void noTopicsAreEmptyAndEnded() throws Exception {
    Following following = new Following.Builder(new OkHttpClient(), RELAY).follow();
    following.pause();
    following.resume();
    following.setKeys(Arrays.asList("a"));
    following.refresh();
    check(following.getStatus() == Following.Status.ENDED, "it connects without topics");
    CountDownLatch notified = new CountDownLatch(1);
    following.subscribe(state -> {
      boolean isMarked = state.stale || state.partial || state.loading;
      check(state.isEmpty() && !isMarked, "the state of no topics has values or marks");
      notified.countDown();
    });
    check(notified.await(1, TimeUnit.MINUTES), "no listener ran without topics");
    following.close();
  }

  static void check(boolean holds, String fault) {
    if (!holds) {
      System.out.println(fault);
    }
  }
}
