// NestJS: a route with @Sse returns an Observable, and Nest numbers each connection's events. The
// decorators are called as functions, so that this needs no compiler.
import "reflect-metadata";
import { readFile } from "node:fs/promises";
import { Body, Controller, Get, Module, Post, Sse } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Subject } from "rxjs";

const scores = new Subject();

class Scores {
  stream() {
    return scores.asObservable();
  }

  /** @param {object} data */
  publish(data) {
    scores.next({ data });
  }
}
const methods = Object.getOwnPropertyDescriptors(Scores.prototype);
Sse()(Scores.prototype, "stream", methods.stream);
Post()(Scores.prototype, "publish", methods.publish);
Body()(Scores.prototype, "publish", 0);
Controller("scores")(Scores);

class Current {
  async all() {
    return JSON.parse(await readFile(String(process.env.DATABASE), "utf8"));
  }
}
Get()(Current.prototype, "all", Object.getOwnPropertyDescriptors(Current.prototype).all);
Controller("current")(Current);

class App {}
Module({ controllers: [Scores, Current] })(App);

const app = await NestFactory.create(App, { logger: ["error"] });
await app.listen(Number(process.env.PORT), "127.0.0.1");
