// Shows one match three times: with Alpine, Vue and Svelte. The page's origin is a relay.
import Alpine from "alpinejs";
import { follow } from "freshet";
import { mount } from "svelte";
import { createClassComponent } from "svelte/legacy";
import { createApp, h, reactive } from "vue";
import SvelteScore from "./guide.svelte";
import VueScore from "./guide.vue";
import Store from "./store.svelte";

document.body.innerHTML = `
  <p x-data="$store.board" :class="{ marked: map?.stale }" x-text="match + ' ' + [...(map?.values() ?? [])].map((e) => e.text)"></p>
  <div id="vue"></div>`;

Alpine.store("board", { scores: follow("scores", { relay: "/", from: "state", keys: ["first"] }), match: "first", map: null });
const board = Alpine.store("board");
board.scores.subscribe((map) => (board.map = map));
Alpine.start();

const props = reactive({ relay: "/", match: "first" });
const vue = createApp(() => h(VueScore, { ...props }));
vue.mount("#vue");

const svelte = createClassComponent({ component: SvelteScore, target: document.body, props: { ...props } });

window.showMatch = (match) => {
  board.match = match;
  board.scores.setKeys(reactive([match]));
  props.match = match;
  svelte.$set({ match });
};
window.mountStore = () => void mount(Store, { target: document.body, props: { scores: board.scores } });
window.unmountAll = () => {
  board.scores.close();
  vue.unmount();
  svelte.$destroy();
};
