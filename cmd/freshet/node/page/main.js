// The admin page: signs in, and starts the three views.

import { session, tokenKey } from "./api.js";
import { startCatalog } from "./catalog.js";
import { startInspector } from "./inspector.js";
import { startOverview } from "./overview.js";
import { $, input } from "./view.js";

session.signal.addEventListener("abort", () => {
  if (sessionStorage.getItem(tokenKey)) $("loginError").textContent = "The relay rejected this token.";
  sessionStorage.removeItem(tokenKey);
  $("dashboard").hidden = $("health").hidden = $("signOut").hidden = true;
  $("inspector").remove();
  $("tracer").remove();
  $("login").hidden = false;
  $("token").focus();
});

$("login").onsubmit = event => {
  event.preventDefault();
  sessionStorage.setItem(tokenKey, input("token").value.trim());
  location.reload();
};

$("signOut").hidden = !sessionStorage.getItem(tokenKey);
$("signOut").onclick = () => {
  sessionStorage.removeItem(tokenKey);
  location.reload();
};

startOverview();
startCatalog();
startInspector();
