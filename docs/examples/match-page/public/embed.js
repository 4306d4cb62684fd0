// Shows the widget, and the code with which another site embeds it.
import { find, matchID } from "./live.js";

const widget = find("#embed iframe");
widget.setAttribute("src", new URL(`widget.html?match=${encodeURIComponent(matchID)}`, location.href).href);
find("#embed code").textContent = widget.outerHTML;
