package freshet;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.Closeable;
import java.io.IOException;
import java.util.AbstractMap;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import okhttp3.HttpUrl;
import okhttp3.OkHttpClient;
import okhttp3.Request;
import okhttp3.Response;
import okhttp3.WebSocket;
import okhttp3.WebSocketListener;
import org.json.JSONException;
import org.json.JSONObject;

/**
 * Keeps the latest value of each key of some topics, and says when they may be wrong. Any thread
 * may call any method, and none waits for the network. Rules are those of "Writing a client".
 */
public final class Following implements Closeable {
  private static final Pattern RETRY = Pattern.compile("retry=(\\d{1,9})");
  private static final long NOTIFY_MILLIS = 16;
  private static final int CUT = 1006; // the close code of an attempt without a close frame

  /** The status of the connection. REFUSED is final, until refresh(). */
  public enum Status {
    WAITING,
    LIVE,
    ENDED,
    REFUSED
  }

  /** Receives the state of the first topic, after any topic or the status has changed. */
  public interface Listener {
    void onChange(State state);
  }

  /** An immutable map from each key of a topic to its data, as published. */
  public static final class State extends AbstractMap<String, String> {
    /** Values may be out of date: there is no connection, or the topic's source is down. */
    public final boolean stale;

    /** The relay has lost keys. */
    public final boolean partial;

    /** A snapshot, or the values of added keys, are still to come. */
    public final boolean loading;

    private final Map<String, String> data;

    private State(Replica.Topic topic, boolean isConnected, boolean isLoading) {
      data = Collections.unmodifiableMap(new LinkedHashMap<>(topic.values));
      stale = !isConnected || topic.isSourceDown;
      partial = topic.isPartial;
      loading = isLoading;
    }

    @Override
    public String get(Object key) {
      return data.get(key);
    }

    @Override
    public boolean containsKey(Object key) {
      return data.containsKey(key);
    }

    @Override
    public Set<Entry<String, String>> entrySet() {
      return data.entrySet();
    }

    /** Compares the flags too. Otherwise StateFlow and Compose would skip a change of them. */
    @Override
    public boolean equals(Object other) {
      if (!(other instanceof State)) {
        return data.equals(other);
      }
      State that = (State) other;
      boolean hasSameFlags =
          stale == that.stale && partial == that.partial && loading == that.loading;
      return hasSameFlags && data.equals(that.data);
    }

    @Override
    public int hashCode() {
      return data.hashCode();
    }
  }

  /** Says what to follow, and how. */
  public static final class Builder {
    private final OkHttpClient http;
    private final HttpUrl relay;
    private List<String> keys;
    private Callable<String> token;
    private boolean delta;
    private long silenceMillis = 45_000;
    private Executor executor = Runnable::run;

    /** Takes the relay's URL, such as https://relay.example. */
    public Builder(OkHttpClient http, String relay) {
      this.http = http;
      this.relay = HttpUrl.parse(relay);
      if (this.relay == null) {
        throw new IllegalArgumentException("relay must be an http or https URL: " + relay);
      }
    }

    /** Selects up to 1,000 keys; a trailing "*" makes a prefix. The default is all keys. */
    public Builder keys(Collection<String> keys) {
      this.keys = new ArrayList<>(keys);
      return this;
    }

    /** Sets the function that gets a new token. It runs on a thread of OkHttp, and may block. */
    public Builder token(Callable<String> token) {
      this.token = token;
      return this;
    }

    /** Asks for each value as the difference from the last one. */
    public Builder delta(boolean delta) {
      this.delta = delta;
      return this;
    }

    /** Sets how long a connection may be silent. The default is 45 seconds, three heartbeats. */
    public Builder silence(long duration, TimeUnit unit) {
      silenceMillis = unit.toMillis(duration);
      if (silenceMillis <= 0) {
        throw new IllegalArgumentException("silence must be at least 1 ms");
      }
      return this;
    }

    /** Sets a serial executor for listeners. By default they run on the timers' thread. */
    public Builder executor(Executor executor) {
      this.executor = executor;
      return this;
    }

    /** Connects, and follows 1 to 32 topics until close(). */
    public Following follow(String... topics) {
      if (topics.length == 0) {
        throw new IllegalArgumentException("follow needs at least one topic");
      }
      Following following = new Following(this, Arrays.asList(topics));
      following.refresh();
      return following;
    }
  }

  // Static after construction.
  private final OkHttpClient http;
  private final HttpUrl relay;
  private final Callable<String> tokenFunction;
  private final boolean delta;
  private final long silenceMillis;
  private final Executor executor;
  private final String firstTopic;
  private final ScheduledThreadPoolExecutor timers = new ScheduledThreadPoolExecutor(1);
  private final List<Listener> listeners = new CopyOnWriteArrayList<>();

  // Guarded by this.
  private final Replica replica;
  private Status status = Status.WAITING;
  private String detail;
  private Attempt attempt; // the current or the scheduled one; null if paused or over
  private String token;
  private int failures; // since the last freshet.open
  private boolean wasForbidden; // the relay's last answer was 4403
  private boolean wasUnauthorized; // the last attempt got 4401, and none has opened since
  private boolean isPaused;
  private boolean isNotifying;

  private Following(Builder options, List<String> topics) {
    http = options.http;
    relay = options.relay;
    tokenFunction = options.token;
    delta = options.delta;
    silenceMillis = options.silenceMillis;
    executor = options.executor;
    firstTopic = topics.get(0);
    replica = new Replica(topics, options.keys);
    timers.setRemoveOnCancelPolicy(true);
  }

  public synchronized Status getStatus() {
    return status;
  }

  /** Returns why the status is WAITING or REFUSED, or null. */
  public synchronized String getDetail() {
    return detail;
  }

  /** Returns the state of the first topic. */
  public State state() {
    return state(firstTopic);
  }

  /** Returns the state of one of the followed topics. */
  public synchronized State state(String topic) {
    if (!replica.topics.containsKey(topic)) {
      throw new IllegalArgumentException(topic + " is not among " + replica.topics.keySet());
    }
    boolean isConnected = status == Status.LIVE || status == Status.ENDED;
    return new State(replica.topics.get(topic), isConnected, !isOver() && replica.isLoading());
  }

  /** Calls the listener soon, and then after changes, at most every 16 ms. */
  public synchronized void subscribe(Listener listener) {
    listeners.add(listener);
    changed();
  }

  public void unsubscribe(Listener listener) {
    listeners.remove(listener);
  }

  /** Replaces the key filter. Added keys get their current value. */
  public synchronized void setKeys(Collection<String> keys) {
    boolean differs = replica.setKeys(new ArrayList<>(keys));
    if (status == Status.LIVE) {
      attempt.changeKeys();
    } else if (differs && status != Status.REFUSED) {
      reconnect(0);
    }
    changed();
  }

  /** Continues with a new token, also after REFUSED. Call it when the plan or user has changed. */
  public synchronized void refresh() {
    token = null;
    wasForbidden = false;
    reconnect(0);
  }

  /** Disconnects and keeps the values, as stale. Call it when the app enters the background. */
  public synchronized void pause() {
    isPaused = true;
    if (!isOver()) {
      disconnect(Status.WAITING);
    }
  }

  /** Connects at once, unless connected or over, and catches up. */
  public synchronized void resume() {
    isPaused = false;
    if (status == Status.WAITING) {
      reconnect(0);
    }
  }

  /** Disconnects for good, and removes the listeners. */
  @Override
  public synchronized void close() {
    listeners.clear();
    pause();
    timers.shutdownNow();
  }

  private boolean isOver() {
    return status == Status.ENDED || status == Status.REFUSED;
  }

  private void disconnect(Status next) {
    if (attempt != null) {
      attempt.abandon();
      attempt = null;
    }
    replica.disconnect();
    status = next;
    changed();
  }

  private void reconnect(long delayMillis) {
    disconnect(Status.WAITING);
    if (!isPaused && !timers.isShutdown()) {
      attempt = new Attempt();
      attempt.after(delayMillis, attempt::start);
    }
  }

  /** Decides what follows the end of an attempt: rules 4 and 6. */
  private void closed(int code, String reason) {
    detail = reason;
    boolean needsToken = code == 4401 || (code == 4403 && !wasForbidden);
    long backoff = Math.min(30_000, 1000L << Math.min(failures, 5));
    long delay = (long) (backoff * (1 + Math.random()) / 2);
    failures++;
    final boolean isRepeated = wasUnauthorized;
    wasUnauthorized = code == 4401;
    if (code == 1000 && reason.equals("the topic has ended")) {
      detail = null;
      if (replica.needsSnapshot()) {
        reconnect(0);
      } else {
        disconnect(Status.ENDED);
      }
    } else if (needsToken && tokenFunction != null) {
      token = null;
      wasForbidden = code == 4403;
      if (wasForbidden) {
        reconnect(Math.max(delay, 1000)); // a revocation covers the rest of its second
      } else {
        reconnect(isRepeated ? delay : 0);
      }
    } else if (code >= 4400 && code < 4500) {
      disconnect(Status.REFUSED);
    } else {
      Matcher retry = RETRY.matcher(reason);
      reconnect(retry.lookingAt() ? Long.parseLong(retry.group(1)) : delay);
    }
  }

  private Request request() {
    HttpUrl.Builder url = relay.newBuilder().addPathSegment("events");
    for (String topic : replica.topics.keySet()) {
      url.addQueryParameter("topic", topic);
    }
    url.addQueryParameter("from", "state").addQueryParameter("heartbeat", "true");
    if (delta) {
      url.addQueryParameter("delta", "true");
    }
    String keys = replica.keysParameter();
    if (keys != null) {
      url.addQueryParameter("keys", keys);
    }
    if (replica.id != null) {
      url.addQueryParameter("last_event_id", replica.id);
    }
    String origin = relay.toString().replaceFirst("^http(s?://[^/]*).*", "ws$1");
    Request.Builder request = new Request.Builder().url(url.build()).header("Origin", origin);
    if (token != null) {
      request.header("Authorization", "Bearer " + token);
    }
    return request.build();
  }

  private void changed() {
    if (!isNotifying && !listeners.isEmpty() && !timers.isShutdown()) {
      isNotifying = true;
      timers.schedule(() -> executor.execute(this::notifyListeners), NOTIFY_MILLIS, MILLISECONDS);
    }
  }

  private void notifyListeners() {
    State state;
    synchronized (this) {
      isNotifying = false;
      state = state();
    }
    for (Listener listener : listeners) {
      try {
        listener.onChange(state);
      } catch (RuntimeException e) {
        // The timers' executor would swallow it.
        Thread thread = Thread.currentThread();
        thread.getUncaughtExceptionHandler().uncaughtException(thread, e);
      }
    }
  }

  /** One connection, from the wait before it to its end. Once abandoned, it has no effect. */
  private final class Attempt extends WebSocketListener {
    private Future<?> timer;
    private Future<?> login;
    private WebSocket socket;

    void start() {
      watch();
      if (tokenFunction != null && token == null) {
        login = http.dispatcher().executorService().submit(this::logIn);
      } else {
        socket = http.newWebSocket(request(), this);
      }
    }

    void logIn() {
      try {
        String fresh = tokenFunction.call();
        if (fresh == null || !fresh.trim().matches("[!-~]+")) {
          throw new IOException("the token function must return a token in printable ASCII");
        }
        ifCurrent(() -> {
          token = fresh.trim();
          socket = http.newWebSocket(request(), this);
        });
      } catch (Exception e) {
        ifCurrent(() -> closed(CUT, e.toString()));
      }
    }

    void receive(String text) {
      watch();
      String event;
      try {
        JSONObject message = new JSONObject(text);
        event = message.optString("event");
        replica.apply(message);
      } catch (IOException | JSONException e) {
        closed(CUT, e.toString());
        return;
      }
      if (event.equals("freshet.heartbeat")) {
        return;
      }
      if (event.equals("freshet.open")) {
        status = Status.LIVE;
        detail = null;
        failures = 0;
        wasForbidden = false;
        wasUnauthorized = false;
      }
      if (event.equals("freshet.error")) {
        reconnect(0); // the relay has rejected the filter, and will say why
      } else {
        changeKeys();
      }
      changed();
    }

    void changeKeys() {
      if (replica.needsSnapshot()) {
        reconnect(0);
        return;
      }
      String message = replica.startKeyChange();
      if (message != null) {
        socket.send(message);
      }
    }

    /** Restarts the timer of rule 5. */
    void watch() {
      after(silenceMillis, () -> closed(CUT, "no message for " + silenceMillis + " ms"));
    }

    void after(long millis, Runnable step) {
      if (timer != null) {
        timer.cancel(false);
      }
      timer = timers.schedule(() -> ifCurrent(step), millis, MILLISECONDS);
    }

    void ifCurrent(Runnable step) {
      synchronized (Following.this) {
        if (attempt == this) {
          step.run();
        }
      }
    }

    void abandon() {
      timer.cancel(false);
      if (login != null) {
        login.cancel(true);
      }
      if (socket != null) {
        socket.cancel();
      }
    }

    @Override
    public void onMessage(WebSocket from, String text) {
      ifCurrent(() -> receive(text));
    }

    @Override
    public void onClosing(WebSocket from, int code, String reason) {
      from.close(1000, null); // or OkHttp keeps the connection, even if it is canceled
      ifCurrent(() -> closed(code, reason));
    }

    @Override
    public void onFailure(WebSocket from, Throwable error, Response response) {
      ifCurrent(() -> closed(CUT, error.toString()));
    }
  }
}
